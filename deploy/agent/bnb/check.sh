#!/bin/sh
# check for BNB Smart Chain: only the holder produces blocks. Then the same as common/check.sh. Argument: bnb.conf.
set -eu
. "${1:?give the path of bnb.conf}"
. "${0%/*}/../common/chain.sh"

mining=$(console eth.mining) || fail "geth does not answer"
if is_holder; then
  [ "$mining" = true ] || fail "geth does not produce blocks"
else
  [ "$mining" != true ] || found_active "geth produces blocks"
  [ "$mining" = false ] || fail "geth answers '$mining' to eth.mining"
fi
exec "${0%/*}/../common/check.sh" "$1"
