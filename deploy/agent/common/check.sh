#!/bin/sh
# check: whether a standby has caught up, and whether the node of the holder works. Argument: the .conf of the chain.
set -eu
. "${1:?give the path of the .conf of your chain}"
. "${0%/*}/chain.sh"

if is_holder; then
  # If the chain halts, the holder must stay: the chain needs its validators to continue. So the clock is no measure here. The
  # .conf may define reference_time, like block_time but for another node.
  reference=$(reference_time 2> /dev/null) || true
  has_block_since "$((${reference:-0} - ${BEHIND_S:-20}))" && [ -n "$newest" ] && exit 0
elif has_block_since "$(($(date +%s) - ${BEHIND_S:-20}))"; then
  exit 0
fi
fail "the newest block of this node is from '${newest:-unknown}' (seconds since 1970): it has not caught up"
