#!/bin/sh
# on_gain for BNB Smart Chain: starts to produce blocks and to vote. Argument: bnb.conf.
set -eu
. "${1:?give the path of bnb.conf}"
. "${0%/*}/../common/chain.sh"

start_mining() {
  console 'miner.start()' > /dev/null || return 1
  # geth starts a moment later.
  tenths=50
  until [ "$(console eth.mining)" = true ]; do
    [ "$tenths" -gt 0 ] || fail "geth does not produce blocks; is the account of --miner.etherbase unlocked?"
    sleep 0.2
    tenths=$((tenths - 2))
  done
}

pass_other_host
leave_mark
activate start_mining
