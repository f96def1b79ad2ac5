#!/bin/sh
# on_gain for NEAR: gives the node its validator key. Argument: near.conf.
set -eu
. "${1:?give the path of near.conf}"
. "${0%/*}/../common/chain.sh"

load_key() {
  "$SYSTEMCTL" kill --signal=HUP --kill-whom=main "$UNIT" || return 1
  until status | grep -q '"validator_account_id":"'; do sleep 0.2; done
}

pass_other_host
leave_mark
put_key "$KEY" "$PLACE"
activate load_key
