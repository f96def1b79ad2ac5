#!/bin/sh
# check for a node with a key file: only the holder has the identity with stake. Then the same as common/check.sh.
# Argument: keyfile.conf.
set -eu
conf=${1:?give the path of keyfile.conf}
. "$conf"
. "${0%/*}/../common/chain.sh"
. "${0%/*}/keys.sh"

# The agent stops only the unit of the validator. If that one does not run, the follower has the key.
block_staked_follower() {
  case $("$SYSTEMCTL" show --property=ActiveState "${FOLLOWER%@*}@validator.service") in
    *=inactive* | *=failed*) [ "$(identity)" = "$IDENTITY" ] || return 0 ;;
    *) return 0 ;;
  esac
  touch "$blocked" || true
  "$SYSTEMCTL" kill --signal=SIGKILL "$FOLLOWER" || true
  "$SYSTEMCTL" stop --no-block "$FOLLOWER" || true
}

found=$(identity) || true
[ -n "$found" ] || fail "the node does not tell its identity"
if is_holder; then
  [ "$found" = "$IDENTITY" ] || fail "the validator has the identity $found, but IDENTITY is $IDENTITY: correct $conf"
elif [ "$found" = "$IDENTITY" ]; then
  block_staked_follower
  found_active "its node has the identity $IDENTITY"
fi
exec "${0%/*}/../common/check.sh" "$conf"
