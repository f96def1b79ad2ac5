#!/bin/sh
# For ExecStart of keyfile@.service: runs the node with the key of its role. Arguments: keyfile.conf, and the role.
set -eu
conf=${1:?give the path of keyfile.conf}
. "${0%/*}/../common/rules.sh"
require_plain_text "$conf"
. "$conf"
. "${0%/*}/keys.sh"

role=${2:-}
case $role in
  validator)
    KEY=$VALIDATOR_KEY
    command=$COMMAND
    ;;
  follower)
    require_safe_follower
    KEY=${FOLLOWER_KEY:-}
    command=${FOLLOWER_COMMAND:-$COMMAND}
    ;;
  *) fail "'$role' is no role: use validator or follower" ;;
esac

HOME=$(getent passwd "$NODE_USER" | cut -d : -f 6)
export HOME
set -- setpriv --reuid="$NODE_USER" --regid="$(id -g "$NODE_USER")" --init-groups

# The link of an earlier start may lead to the key with stake.
if [ -n "${PLACE:-}" ]; then
  [ ! -L "$PLACE" ] || "$@" rm "$PLACE"
  [ -z "$KEY" ] || "$@" ln -s -T "$KEY" "$PLACE"
fi

# The node's own settings can name the key with stake too. So for the follower, each file of that key is empty.
if [ "$role" = follower ]; then
  # shellcheck disable=SC2016 # for the inner shell
  hide='find -L "$0" -type f -print0 | xargs -0 -n 1 mount --bind /dev/null && exec "$@"'
  set -- unshare --mount --propagation slave sh -c "$hide" "$VALIDATOR_KEY" "$@"
fi
eval "exec \"\$@\" $(printf %s "$command" | tr '\n' ' ')"
