#!/bin/sh
# on_lose for Firedancer: stops voting, and hands on the voting record with the last vote in it. Argument: firedancer.conf.
#
# Exit code 0 means that voting has stopped. After any other exit code the agent kills the validator.
set -eu
. "${1:?give the path of firedancer.conf}"
. "${0%/*}/../solana.sh"

require_no_pending_activation
passive=$(passive_identity)
if ! identity=$($FIREDANCER get-identity); then
  may_still_start || fail "the validator does not tell its identity"
  exit 0
fi
# Firedancer refuses a change to the identity that it has. This host did not vote. If it did before its validator was
# restarted, standby.sh hands on the record.
[ "$identity" != "$passive" ] || exit 0

# Returns when the last vote as the old identity is in the record.
$FIREDANCER set-identity "$UNSTAKED"
[ "$($FIREDANCER get-identity)" = "$passive" ] || fail "the validator does not confirm the identity $passive of $UNSTAKED"
[ "$identity" = "$IDENTITY" ] || exit 0
has_voted || lease=${INTERLOCK_CLUSTER:-}.$INTERLOCK_EPOCH.0
hand_on "$HISTORY/vote_history-$IDENTITY.bin.bak" "vote_history-$IDENTITY.bin" "$lease"
