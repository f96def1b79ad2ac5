#!/bin/sh
# For ExecStart of keyfile@.service: runs the node with the key of its role. Arguments: keyfile.conf, and the role.
set -eu
conf=${1:?give the path of keyfile.conf}
. "$conf"
. "${0%/*}/../common/rules.sh"
. "${0%/*}/keys.sh"

case ${2:-} in
  validator)
    KEY=$VALIDATOR_KEY
    command=$COMMAND
    ;;
  follower)
    require_safe_follower
    KEY=${FOLLOWER_KEY:-}
    command=${FOLLOWER_COMMAND:-$COMMAND}
    ;;
  *) fail "'${2:-}' is no role: use validator or follower" ;;
esac

HOME=$(getent passwd "$NODE_USER" | cut -d : -f 6)
export HOME
set -- setpriv --reuid="$NODE_USER" --regid="$(id -g "$NODE_USER")" --init-groups

# The link of an earlier start may lead to the key with stake.
if [ -n "${PLACE:-}" ]; then
  [ ! -L "$PLACE" ] || "$@" rm "$PLACE"
  [ -z "$KEY" ] || "$@" ln -s -T "$KEY" "$PLACE"
fi
eval "exec \"\$@\" $(printf %s "$command" | tr '\n' ' ')"
