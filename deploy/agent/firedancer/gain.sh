#!/bin/sh
# on_gain for Firedancer: takes over the voting record of the identity, then starts to vote. Argument: firedancer.conf.
set -eu
. "${1:?give the path of firedancer.conf}"
. "${0%/*}/../solana.sh"

switch_to_staked() {
  # shellcheck disable=SC2086 # a command with arguments
  activate $FIREDANCER set-identity "$STAKED" "$@"
  identity=$($FIREDANCER get-identity) || true
  [ "$identity" = "$IDENTITY" ] || echo "gain: the validator has the identity '$identity', but IDENTITY is $IDENTITY" >&2
}

record=vote_history-$IDENTITY.bin
mkdir -p "$TAKEN"
# The record that the validator kept of its own votes: .bak after a switch, or without it after a crash.
for file in "$HISTORY/$record" "$HISTORY/$record.bak"; do
  if [ -s "$file" ] && { [ ! -s "$TAKEN/$record" ] || [ "$file" -nt "$TAKEN/$record" ]; }; then
    take "$file" "$TAKEN/$record"
  fi
done

if [ "$WITHOUT_FILES" = yes ]; then
  take_over "" ""
  switch_to_staked
  exit 0
fi
# Without the file, Firedancer would vote as if it had never voted.
if [ ! -s "$TAKEN/$record" ] && ! is_shared "$record"; then
  echo "gain: refused: no $record in $SHARED or $HISTORY; to vote without one, set WITHOUT_FILES=yes" >&2
  exit 1
fi
take_over "$record" "$TAKEN/$record"
switch_to_staked --vote-history-file "$TAKEN/$record"
