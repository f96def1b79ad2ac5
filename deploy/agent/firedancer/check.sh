#!/bin/sh
# check for Firedancer: whether its identity fits the lease, and whether this host can vote. Argument: firedancer.conf.
set -eu
. "${1:?give the path of firedancer.conf}"
. "${0%/*}/../solana.sh"

check_identity "$($FIREDANCER get-identity)"
answer=$(curl --silent --show-error --max-time 1 --header 'Content-Type: application/json' "$RPC_URL" \
  --data '{"jsonrpc":"2.0","id":1,"method":"getHealth"}' 2>&1) || true
case $answer in
  *'"result":"ok"'*) ;;
  *)
    echo "check: $RPC_URL answers '$answer' to getHealth. If the validator has caught up, see [rpc] in its configuration" >&2
    exit 1
    ;;
esac
