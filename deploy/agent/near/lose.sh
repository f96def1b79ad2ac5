#!/bin/sh
# on_lose for NEAR: takes the validator key away from the node. Argument: near.conf.
#
# Exit code 0 means that the node is passive. After any other exit code, or after the limit, the agent kills it.
set -eu
. "${1:?give the path of near.conf}"
. "${0%/*}/../common/chain.sh"

remove_key "$KEY" "$PLACE"
require_no_pending_activation
case $(status) in
  *'"validator_account_id":null'*) ;;
  *'"validator_account_id":"'*)
    "$SYSTEMCTL" kill --signal=HUP --kill-whom=main "$UNIT"
    until status | grep -q '"validator_account_id":null'; do sleep 0.1; done
    ;;
  *) may_still_start || fail "$RPC_URL does not answer" ;;
esac
rm -f "$mark"
