# Interlock wrote the variables above. These functions are the same in all its scripts; the steps follow below.
# shellcheck shell=sh disable=SC2029,SC2034,SC2094
set -efu
here=$(dirname "$0")
etc=/etc/interlock
as_service='runuser -u interlock --'
service="$as_service interlock"

fail() { echo "error: $*" >&2; exit 1; }

# Scripts add lines to this file, which would damage UTF-16. So they stop before their first change.
# The file is read only once, because another script may add a line meanwhile.
[ ! -e machines ] || [ "$(tr -dc '\0' <machines | wc -c)" -eq 0 ] || fail "the file 'machines' is not UTF-8: save it as UTF-8"

# plain TEXT: another shell will read it.
plain() {
    case $(printf %s "$1" | tr -d '[]') in
        '' | -* | *[!A-Za-z0-9_./:+=-]*) fail "'$1': use only letters, digits and - _ . / in paths and hosts" ;;
    esac
}

# Each host gets one connection. Scripts that this one starts use the same connections.
hang_up() { :; }
if [ -z "${INTERLOCK_LOGINS-}" ]; then
    # The path of a socket must be short.
    INTERLOCK_LOGINS=$(env -u TMPDIR mktemp -d)
    export INTERLOCK_LOGINS
    hang_up() {
        find "$logins" -type s -exec ssh -F none -O exit -S {} any ';' 2>/dev/null || true
        rm -rf "$logins"
    }
fi
logins=$INTERLOCK_LOGINS
trap hang_up EXIT
trap 'exit 1' HUP INT TERM

# connect HOST LOGIN COMMAND: only this function reaches other machines. $seconds limits its time.
seconds=
connect() {
    # A jump host gets no options, but it gets the file.
    if grep -q '^proxyjump ' "$logins/$1.settings"; then set -- -F "$logins/$1.config" "$2" "$3"; else shift; fi
    ${seconds:+timeout --foreground "$seconds"} ssh -T -o ControlMaster=auto -o ControlPersist=600 -o "ControlPath=$logins/%C" "$@"
}

# log_in HOST: tries the user of your ssh configuration, then root. If that names no user: root, then your own name.
log_in() {
    umask 077
    printf '%s\n' 'ControlMaster auto' 'ControlPersist 600' "ControlPath $logins/%C" 'Include ~/.ssh/config /etc/ssh/ssh_config' >"$logins/$1.config"
    printf '%s\n' "Include $logins/$1.config" 'User root' >"$logins/$1.default"
    ssh -G -F "$logins/$1.default" "$1" >"$logins/$1.settings" 2>/dev/null || true
    if grep -qx 'user root' "$logins/$1.settings"; then order="root@$1 $1"; else order="$1 root@$1"; fi

    : >"$logins/$1.log"
    for login in $order; do
        as_root "$1" "$login" true >>"$logins/$1.log" 2>&1 && echo "$login" >"$logins/$1.login" && return
        # Another user does not help if the host does not answer.
        [ $? != 255 ] || grep -Eq 'Permission denied|authentication failures' "$logins/$1.log" || break
    done
    cat "$logins/$1.log" >&2
    fail "cannot work as root on $1: check that 'ssh $1 sudo -n true' succeeds. Set User, Port and ProxyJump in ~/.ssh/config"
}

# as_root HOST LOGIN COMMAND
as_root() {
    case $2 in
        root@*) connect "$@" ;;
        *) connect "$1" "$2" "sudo -nH sh -c 'cd || exit; $(printf %s "$3" | sed "s/'/'\\\\''/g")'" ;;
    esac
}

# on HOST COMMAND...: runs it as root.
on() (
    to=$(echo "$1" | tr -d '[]')
    shift
    [ -s "$logins/$to.login" ] ||
        (flock 8; [ -s "$logins/$to.login" ] || log_in "$to" 8>&-) 8>"$logins/$to.lock" </dev/null || exit 255
    as_root "$to" "$(cat "$logins/$to.login")" "$*"
)

# upload FILE_OR_DIRECTORY HOST PATH: a file that exists keeps its owner and its mode.
upload() {
    if [ -d "$1" ]; then
        archive=$(mktemp -p "$logins") && tar -cf "$archive" -C "$1" . &&
            on "$2" "tar -xf - --no-same-owner --no-overwrite-dir -C $3" <"$archive" && rm "$archive"
    else
        on "$2" "test -e $3 || install -m $(stat -Lc %a "$1") /dev/null $3 && cat >$3" <"$1"
    fi
}

# stage FILE HOST PATH: the service can read PATH.part afterwards.
stage() { on "$2" "install -m 600 /dev/null $3.part && cat >$3.part && chown interlock: $3.part && sync $3.part" <"$1"; }

# put_certificate DIRECTORY HOST OWNER: one call replaces both files. A service cannot start with a new key and an old certificate.
put_certificate() {
    stage "$1/$3.key" "$2" "$etc/$3.key" && stage "$1/$3.pem" "$2" "$etc/$3.pem" &&
        on "$2" "mv $etc/$3.key.part $etc/$3.key && mv $etc/$3.pem.part $etc/$3.pem"
}

# announce OPTION...: a cluster without a quorum refuses it, which stops no task.
announce() { interlock announce "$@" >/dev/null 2>&1 || echo "note: this work is not announced, so it may page" >&2; }

# put FILE HOST PATH: the service gets the whole file, or keeps the old one.
put() { stage "$@" && on "$2" "mv $3.part $3"; }

# require_same FILE HOST PATH: the machine has this secret there, or none.
require_same() {
    found=$(on "$2" "! test -e $3 || sha256sum <$3")
    [ -z "$found" ] || [ "$found" = "$(sha256sum <"$1")" ] ||
        fail "$2 has another $3, and no secret is overwritten: check your file, or move that one away"
}

# listed OWNER: prints the host of a certificate's owner, if the file `machines` has it. The last line counts.
listed() { [ ! -e machines ] || tr -d '\r\357\273\277' <machines | awk -v owner="$1" '$1 == owner { host = $2 } END { print host }'; }

# host_of OWNER
host_of() {
    [ -n "$(listed "$1")" ] || fail "the host of $1 is unknown: add the line '$1 HOST' to the file 'machines' in this directory"
    plain "$(listed "$1")"
    listed "$1"
}

# require_owner HOST OWNER: no secret goes to the wrong machine.
require_owner() {
    on "$1" "test -e $etc/$2.pem" || fail "$1 does not answer, or has no $etc/$2.pem: check the file 'machines'"
}

# require_free DIRECTORY HOST DATA_DIR: the machine has these settings, or none.
require_free() {
    for file in node.toml signer.toml; do
        [ -e "$1/$file" ] || continue
        found=$(on "$2" "! test -e $etc/$file || cat $etc/$file")
        [ -z "$found" ] || [ "$found" = "$(cat "$1/$file")" ] ||
            fail "$2 has another $etc/$file. If this is the right machine, stop its service and move the file away"
        [ -n "$found" ] || [ $file != node.toml ] || on "$2" "! test -e $3/identity" ||
            fail "$2 has the data of another guard node: move $3 away"
    done
}

install_package() { upload interlock.deb "$1" interlock.deb && on "$1" apt-get install -y ./interlock.deb; }

# install_files DIRECTORY HOST CA
install_files() {
    install_package "$2"
    upload "$1/." "$2" "$etc"
    upload "$3" "$2" "$etc/ca.pem"
    on "$2" "rm -f $etc/install && chown -R interlock: $etc"
}

signer_runs() { on "$1" systemctl is-active --quiet interlock-signer; }

# start_signer HOST: one call enrolls and enables it. So a signer that is enrolled and disabled was fenced.
start_signer() {
    if said=$(on "$1" "$service signer enroll --config $etc/signer.toml 2>&1 && systemctl enable --now interlock-signer"); then
        echo "$said"
        return
    fi
    case $said in *IL-0031*) ;; *) fail "the signer on $1 has not started: $said" ;; esac
    on "$1" systemctl is-enabled --quiet interlock-signer ||
        fail "the signer on $1 is enrolled and disabled, so it stays off. During a restore, finish that first. Otherwise run 'systemctl enable --now interlock-signer' there"
    on "$1" systemctl enable --now interlock-signer
}

