#!/bin/sh
# check for NEAR: only the holder has the validator key. Then the same as common/check.sh. Argument: near.conf.
set -eu
. "${1:?give the path of near.conf}"
. "${0%/*}/../common/chain.sh"

case $(status) in
  *'"validator_account_id":"'*) is_holder || found_active "the node has a validator key" ;;
  *'"validator_account_id":null'*) ! is_holder || fail "the node has no validator key" ;;
  *) fail "$RPC_URL does not answer" ;;
esac
exec "${0%/*}/../common/check.sh" "$1"
