# Restores the guard cluster. Run it on your own machine, beside operator.toml. If it fails, run it again.
# `interlock restore-step` makes each decision, and writes lists of jobs. This script only does these jobs.
# shellcheck shell=sh disable=SC2013,SC2016,SC2034,SC2086,SC2154
case " $* " in *' --help '* | *' -h '*) exec interlock restore-step --help ;; esac
[ -f interlock.deb ] || fail "copy the package of Interlock to this directory, as interlock.deb"
step() { interlock restore-step --dir="$here" --step "$@"; }

# Each run reads the machines again, and takes no reading of another run.
run=$here/run
exec 9<"$here"
flock -n 9 || fail "another run of this script has not ended"
rm -rf "$run"
mkdir -m 700 "$run"
lanes='' missed=''
trap 'kill $lanes 2>/dev/null || true; rm -rf "$run"; hang_up' EXIT

# job FUNCTION HOST NAME ARGUMENT...: shows the output only after a failure.
job() {
    log=$run/$3@$2.log
    # In the background, `set -e` holds even if the caller tests the result.
    "$@" </dev/null >"$log" 2>&1 9<&- &
    wait $! || { echo "on $2, '$1 $3' failed or timed out: $(tail -n 20 "$log")" >&2; return 1; }
}

# each FUNCTION [LIST]: does the jobs of a list, 32 at a time.
each() {
    rm -f "$run/failed"
    for lane in $(awk 'NR <= 32 { print NR % 32 }' "$run/${2-$1}"); do
        awk -v lane="$lane" 'NR % 32 == lane' "$run/${2-$1}" | while read -r line; do
            job "$1" $line || : >"$run/failed"
        done &
        lanes="$lanes $!"
    done
    wait
    lanes=
    [ ! -e "$run/failed" ]
}

# look HOST NAME: gets the settings, the certificates of signers, and the services that run. Their files can have keys too.
look() {
    seconds=30
    on "$1" "test -e $etc || exit 0; cd $etc || exit"'
        for unit in node signer agent; do
            if systemctl is-active --quiet interlock-$unit; then printf "%s\0\0" $unit
            elif [ ! -e $unit.paused ] && ! systemctl is-enabled --quiet interlock-$unit; then printf "%s\0\0" $unit.disabled; fi; done
        for f in signer-*.pem; do
            [ ! -f "$f" ] || { printf "%s\0" "$f" && sed -n "/BEGIN CERTIFICATE/,/END CERTIFICATE/p" "$f" | base64 -w0 && printf "\0"; } || exit; done
        for f in ca.pem node.toml signer.toml agent.toml */*.toml; do
            [ ! -f "$f" ] || { printf "%s\0" "$f" && base64 -w0 <"$f" && printf "\0"; } || exit; done' >"$run/$2@$1.part"
    mv "$run/$2@$1.part" "$run/$2@$1"
}

# stop HOST SERVICE LOCK: the lock also shows a process that systemd did not start. The file SERVICE.paused tells
# the next run that a restore has disabled this unit, and no operator.
stop() {
    seconds=180
    on "$1" "if test $2 != node && { systemctl is-active --quiet interlock-$2 || systemctl is-enabled --quiet interlock-$2; }
        then touch $etc/$2.paused && sync $etc || exit; fi
        systemctl disable --now interlock-$2 >&2
        if systemctl is-active --quiet interlock-$2 || systemctl is-enabled --quiet interlock-$2 ||
            { test -e $3 && ! flock -n $3 true; }; then echo runs; else echo stopped; fi" >"$run/$2@$1.stop"
    grep -qx stopped "$run/$2@$1.stop"
}

# copy HOST SERVICE DIRECTORY: `tar` ends with 1 if a file changes, as in a rehearsal.
copy() {
    seconds=900
    on "$1" "! test -e $3 || tar -czf - --warning=none -C $3 --exclude=./audit --exclude=./noise.key --exclude=./certificates --exclude=./certificates.tmp . || test \$? = 1" >"$run/$2@$1.tgz"
    mkdir "$run/$2@$1.part"
    [ ! -s "$run/$2@$1.tgz" ] || tar -xzf - --no-same-owner -C "$run/$2@$1.part" <"$run/$2@$1.tgz"
    mv "$run/$2@$1.part" "$run/$2@$1"
}

# install HOST OWNER SECRET...
install() {
    directory=$here/cluster/$2
    shift 2
    sh "$directory/install" "$@"
    mv "$directory" "$run"
}

# install_guard HOST OWNER DATA_DIR SECRET...: the old data and settings stay on the machine, under other names.
install_guard() {
    host=$1 owner=$2 data=$3 unpack=true
    shift 3
    # Only the run that creates the cluster has its data. So no node ever starts from it a second time.
    if [ -e "$run/data-of-$owner" ]; then
        tar -czf - -C "$run/data-of-$owner" . >"$run/data.tgz"
        upload "$run/data.tgz" "$host" interlock-data.tgz
        unpack="mkdir -p $data && tar -xzf interlock-data.tgz -C $data && rm interlock-data.tgz && sync -f $data"
    fi
    on "$host" "mkdir -p $etc"
    upload "$here/cluster/$owner/node.toml" "$host" "$etc/node.toml.part"
    on "$host" "set -e; if grep -qs $cluster $etc/node.toml; then rm $etc/node.toml.part; exit; fi
        if test -e $data; then
            mkdir -p -m 700 $data.before-$cluster
            find $data/ -mindepth 1 -maxdepth 1 ! -name lost+found -exec mv -t $data.before-$cluster {} +
        fi
        ! test -e $etc/node.toml || cp -p $etc/node.toml $etc/node.toml.before-$cluster
        $unpack && mv $etc/node.toml.part $etc/node.toml"
    install "$host" "$owner" "$@"
}

# update FILE HOST SERVICE PATH: keeps the owner and the mode, because an agent runs as root.
update() {
    upload "$1" "$2" "$4.$3"
    on "$2" "chown --reference $4 $4.$3 && chmod --reference $4 $4.$3 && sync $4.$3 && mv $4.$3 $4"
}

# enroll HOST SERVICE CA [ARGUMENT...]: an agent has no arguments.
enroll() {
    host=$1 unit=$2
    update "$ca" "$host" "$unit" "$3"
    shift 3
    if [ -e "$run/$unit@$host.toml" ]; then
        on "$host" "cp -p $etc/$unit.toml $etc/$unit.toml.before-$cluster"
        update "$run/$unit@$host.toml" "$host" "$unit" "$etc/$unit.toml"
    fi
    [ $# = 0 ] || said=$(on "$host" "$service signer $* --config $etc/signer.toml 2>&1") ||
        case $said in
            *'error IL-0031'*) ;; # An earlier run has enrolled it.
            *'error IL-0250'*) echo "$said" | sed -n "s/^not enrolled/on $host, &/p" >>"$run/refused" ;;
            *) fail "$said" ;;
        esac
    : >"$run/$unit@$host.enrolled"
}

# start HOST SERVICE
start() { [ ! -e "$run/$2@$1.enrolled" ] || on "$1" "systemctl enable --now interlock-$2 && rm -f $etc/$2.paused"; }

step look "$@"
echo "1. Reading the machines"
# The plan names each service that these jobs have not stopped or read.
each look || true
step stop "$@"
each stop || true
each copy guard-states || true
each copy signer-states || true

echo "2. The plan"
step plan "$@"
# A rehearsal has no further jobs.
[ -e "$run/cluster-id" ] || exit 0
cluster=$(cat "$run/cluster-id")

echo "3. Starting the first guard node"
each stop || fail "stop these services, and repeat this command"
each install_guard first-guard || fail "no key signs yet: fix the cause above, and repeat this command"
step wait "$@"

echo "4. Enrolling the signers"
each enroll || missed=yes

echo "5. Lifting the quarantines, and starting the signers"
step lift "$@"
each start holders || missed=yes
each start standbys || missed=yes
each install new-signers || missed=yes

echo "6. Adding the other guard nodes"
while read -r line; do job install_guard $line || { missed=yes; break; }; done <"$run/other-guards"

echo "7. Saving a backup"
interlock backup save --out "restored-$(date -u +%Y-%m-%d-%H%M%S).backup" --config "$operator" >/dev/null || missed=yes

echo "8. Waiting for the first signatures"
step finish "$@" || missed=yes

[ ! -e "$run/refused" ] || { cat "$run/refused"; missed=yes; }
[ ! -s "$run/waiting" ] || { cat "$run/waiting"; missed=yes; }
[ ! -s "$run/blocked" ] || { cat "$run/blocked"; missed=yes; }
[ -z "$missed" ] || fail "cluster $cluster runs, but the restore is not complete: do what is said above, and repeat this command"
echo "cluster $cluster is restored. Check it with: interlock status"
