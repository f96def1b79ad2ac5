# Gives each renewed certificate to its owner. No service restarts. If it fails, run it again.
# Usage, on your own machine, beside operator.toml: sh install-renewed [--listed]
# shellcheck shell=sh disable=SC2154
case $* in '' | --listed) ;; *) fail "the only option is --listed: it leaves signers that the file 'machines' lacks to their teams" ;; esac

deliver() { host=$(host_of "$1") && require_owner "$host" "$1" && put_certificate "$here" "$host" "$1"; }

missed=
for owner in $owners; do
    # Only a renewal leaves a key here.
    [ -e "$here/$owner.key" ] || continue
    case $*:$owner:$(listed "$owner") in
        *:operator-*: | *:viewer-*: | *:backup-*:)
            if [ -e "$owner.pem" ]; then
                cp "$here/$owner.key" "$here/$owner.pem" .
            else
                echo "give $here/$owner.pem and its key to their owner"
            fi
            ;;
        --listed:signer-*:) echo "give $here/$owner.pem and its key to their team" ;;
        # One machine that is down must not let the certificates of the others expire.
        *) (deliver "$owner") || missed="$missed $owner" ;;
    esac
done

[ -z "$missed" ] || fail "these owners did not get their new certificate:$missed. Repeat this command. If one no longer exists, first revoke it, and renew again"
echo "the services load their new certificates within 5 s"
