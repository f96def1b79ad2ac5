# Interlock wrote the variables above. These functions are the same in all its scripts; the steps follow below.
# shellcheck shell=sh disable=SC2029,SC2034
set -efu
here=$(dirname "$0")
etc=/etc/interlock
as_service='runuser -u interlock --'
service="$as_service interlock"

fail() { echo "error: $*" >&2; exit 1; }

# plain TEXT: another shell will read it.
plain() {
    case $(printf %s "$1" | tr -d '[]') in
        '' | *[!A-Za-z0-9_./:+=-]*) fail "'$1': use only letters, digits and - _ . / in paths and hosts" ;;
    esac
}

# Only the next three functions reach other machines.
# on HOST COMMAND...: $seconds limits its time.
seconds=
on() { to=$(echo "$1" | tr -d '[]'); shift; ${seconds:+timeout --foreground "$seconds"} ssh "root@$to" "$@"; }

# upload FILE_OR_DIRECTORY HOST PATH
upload() { scp -r "$1" "root@$2:$3"; }

# download HOST PATH FILE
download() { scp "root@$1:$2" "$3"; }

# stage FILE HOST PATH: the service can read PATH.part afterwards.
stage() { upload "$1" "$2" "$3.part" && on "$2" "chmod 600 $3.part && chown interlock: $3.part && sync $3.part"; }

# put FILE HOST PATH: the service gets the whole file, or keeps the old one.
put() { stage "$@" && on "$2" "mv $3.part $3"; }

# require_same FILE HOST PATH: the machine has this secret there, or none.
require_same() {
    found=$(on "$2" "! test -e $3 || sha256sum <$3")
    [ -z "$found" ] || [ "$found" = "$(sha256sum <"$1")" ] ||
        fail "$2 has another $3, and no secret is overwritten: check your file, or move that one away"
}

# listed OWNER: prints the host of a certificate's owner, if the file `machines` has it. The last line counts.
listed() { [ ! -e machines ] || tr -d '\r' <machines | awk -v owner="$1" '$1 == owner { host = $2 } END { print host }'; }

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

# install_files DIRECTORY HOST CA
install_files() {
    upload interlock.deb "$2" interlock.deb
    on "$2" apt-get install -y ./interlock.deb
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

