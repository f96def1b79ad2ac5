#!/bin/sh
# on_lose for BNB Smart Chain: stops to produce blocks and to vote. A block that waits for its turn can still leave within a
# second. The other host waits for longer. Argument: bnb.conf.
#
# Exit code 0 means that the node is passive. After any other exit code the agent kills it.
set -eu
. "${1:?give the path of bnb.conf}"
. "${0%/*}/../common/chain.sh"

require_no_pending_activation
if console 'miner.stop()' > /dev/null; then
  # geth stops a moment later.
  for _ in 1 2 3 4 5 6 7 8; do
    if [ "$(console eth.mining)" = false ]; then
      rm -f "$mark"
      exit 0
    fi
    sleep 0.2
  done
elif may_still_start; then
  exit 0
fi
fail "geth does not confirm that it stopped"
