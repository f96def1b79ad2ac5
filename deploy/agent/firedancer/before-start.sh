#!/bin/sh
# For ExecStartPre of firedancer.service. After a switch away from the identity of its start, Firedancer starts again only with
# the vote history of that identity in place (its manual of set-identity, "Manual failover"). Argument: firedancer.conf.
set -eu
. "${1:?give the path of firedancer.conf}"
. "${0%/*}/../solana.sh"

passive=$(passive_identity)
record=$HISTORY/vote_history-$passive.bin
[ -e "$record" ] || [ ! -e "$record.bak" ] || cp -p "$record.bak" "$record"
