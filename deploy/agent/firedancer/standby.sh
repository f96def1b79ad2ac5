#!/bin/sh
# on_standby for Firedancer: if the validator was killed or crashed while it voted, hands on its voting record after all.
# Firedancer writes each vote to the record before it sends it. Argument: firedancer.conf.
set -eu
. "${1:?give the path of firedancer.conf}"
. "${0%/*}/../solana.sh"

if has_voted; then
  record=vote_history-$IDENTITY.bin
  # Before its first vote, the validator has only what gain.sh took. Compare with the mark, which has the time of this host: the
  # clock of the other host may be ahead. After a switch that could not be handed on, the record is .bak.
  newest=$TAKEN/$record
  for file in "$HISTORY/$record" "$HISTORY/$record.bak"; do
    if [ ! -s "$file" ] || [ "$mark" -nt "$file" ]; then continue; fi
    if [ "$newest" = "$TAKEN/$record" ] || [ "$file" -nt "$newest" ]; then newest=$file; fi
  done
  [ ! -s "$newest" ] || hand_on "$newest" "$record" "$lease"
fi
rm -f "$mark"
