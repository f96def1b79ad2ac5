# Gives each renewed certificate to its owner. No service restarts. If it fails, run it again.
# Usage, on your own machine, beside operator.toml: sh install-renewed
# shellcheck shell=sh disable=SC2154
[ $# = 0 ] || fail "this script takes no arguments"

# One call replaces both files: a service cannot start with a new key and an old certificate.
deliver() {
    host=$(host_of "$1") && require_owner "$host" "$1" &&
        stage "$here/$1.key" "$host" "$etc/$1.key" && stage "$here/$1.pem" "$host" "$etc/$1.pem" &&
        on "$host" "mv $etc/$1.key.part $etc/$1.key && mv $etc/$1.pem.part $etc/$1.pem"
}

missed=
for owner in $owners; do
    # Only a renewal leaves a key here.
    [ -e "$here/$owner.key" ] || continue
    case $owner:$(listed "$owner") in
        operator-*: | viewer-*: | backup-*:)
            if [ -e "$owner.pem" ]; then
                cp "$here/$owner.key" "$here/$owner.pem" .
            else
                echo "give $here/$owner.pem and its key to their owner"
            fi
            ;;
        # One machine that is down must not let the certificates of the others expire.
        *) (deliver "$owner") || missed="$missed $owner" ;;
    esac
done

[ -z "$missed" ] || fail "these owners did not get their new certificate:$missed. Repeat this command. If one no longer exists, first revoke it, and renew again"
echo "the services load their new certificates within 5 s"
