#!/bin/sh
# verify: checks the settings of the hooks, and changes nothing. Arguments: the .conf of the chain, and the name of its folder.
set -eu
conf=${1:?give the path of the .conf of your chain}
. "${0%/*}/rules.sh"

{ [ -f "$conf" ] && [ -r "$conf" ]; } || fail "cannot read $conf: copy it from the folder of your chain"
require_plain_text "$conf"
. "$conf"
placeholder=$(set | sed -n 's/^\([A-Z_]*\)=.*CHANGE_ME.*/\1/p' | tail -n 1)
[ -z "$placeholder" ] || fail "$placeholder still has the placeholder of the example: set it in $conf"

settings() {
  for name; do eval "[ -n \"\${$name:-}\" ]" || fail "$name is missing: set it in $conf"; done
}
programs() {
  for name; do
    found=$(command -v "$name") || found=/
    case $found in */*) [ -f "$found" ] && [ -x "$found" ] ;; esac || fail "$name is missing: install it, or correct $conf"
  done
}
files() {
  for name; do
    [ -r "$name" ] && [ -s "$name" ] && continue
    fail "cannot read $name, or it is empty: correct $conf"
  done
}
apart() { ! is_same_place "$1" "$2" || fail "$1 and $2 are the same place: give each its own path in $conf"; }

solana() {
  settings IDENTITY STAKED UNSTAKED SHARED WITHOUT_FILES
  programs curl awk
  files "$STAKED" "$UNSTAKED"
  . "${0%/*}/../solana.sh"
  staked=$(public_key "$STAKED")
  [ "$staked" = "$IDENTITY" ] || fail "IDENTITY is $IDENTITY, but $STAKED has the public key '$staked': correct $conf"
  passive_identity > /dev/null
  owner=$(timeout 1 cat "$(owner_file)" 2> /dev/null) || true
  [ "${owner:-${INTERLOCK_KEY:-}}" = "${INTERLOCK_KEY:-}" ] ||
    fail "SHARED has the records of key $owner: give each network its own directory. If the key has a new name, remove $(owner_file)"
}

follower() {
  settings FOLLOWER SYSTEMCTL
  programs curl "$SYSTEMCTL" block_time
  case $FOLLOWER in *@validator | *@validator.service) fail "FOLLOWER is the unit of the validator: correct $conf" ;; esac
}

# It only reads from a node, and also passes if none runs.
keyfile() {
  follower
  settings NODE_USER VALIDATOR_KEY COMMAND IDENTITY
  programs setpriv unshare mount sha256sum identity "${COMMAND%%[[:space:]]*}"
  id "$NODE_USER" > /dev/null 2>&1 || fail "user $NODE_USER does not exist: correct NODE_USER in $conf"
  if [ -z "${FOLLOWER_COMMAND:-}${PLACE:-}" ]; then settings FOLLOWER_KEY; fi
  [ -z "${FOLLOWER_KEY:-}" ] || files "$FOLLOWER_KEY"
  . "${0%/*}/../keyfile/keys.sh"
  require_safe_follower

  # These mistakes would show only in a failover, after the old host has stopped.
  [ -z "${FOLLOWER_COMMAND:-}" ] || programs "${FOLLOWER_COMMAND%%[[:space:]]*}"
  [ -z "${PLACE:-}" ] || [ -d "$(dirname "$PLACE")" ] || fail "the directory of $PLACE is missing: correct PLACE in $conf"
  as_node=
  [ "$(id -u)" != 0 ] || as_node="setpriv --reuid=$NODE_USER --regid=$(id -g "$NODE_USER") --init-groups"
  key=$(realpath -s "$VALIDATOR_KEY")
  [ -z "$(cd / && $as_node find -L "$key" ! -readable 2>&1)" ] ||
    fail "user $NODE_USER cannot read all of $VALIDATOR_KEY: change its owner"

  # With a time in the future, a new holder would not wait for a new block. With a height, it would wait for ever.
  . "${0%/*}/chain.sh"
  newest=$(block_time) || true
  { [ "${newest:-0}" -eq 0 ] || { [ "$newest" -ge 1000000000 ] && [ "$newest" -le "$(($(date +%s) + 3600))" ]; }; } 2> /dev/null ||
    fail "block_time prints '$newest', but must print seconds since 1970: correct $conf"
  [ "${newest:-0}" -eq 0 ] || [ -n "$(identity)" ] || fail "the node has blocks, but identity prints nothing: correct $conf"
}

# shellcheck disable=SC2086 # VALIDATOR and FIREDANCER are commands with arguments
case ${2:-} in
  agave)
    solana
    settings VALIDATOR LEDGER LOG FILES HEALTH_URL
    $VALIDATOR --version > /dev/null || fail "cannot run '$VALIDATOR': correct VALIDATOR in $conf"
    apart "$LEDGER" "$SHARED"
    ;;
  firedancer)
    solana
    settings FIREDANCER HISTORY TAKEN RPC_URL
    programs "${FIREDANCER%% *}"
    apart "$HISTORY" "$TAKEN"
    apart "$HISTORY" "$SHARED"
    apart "$TAKEN" "$SHARED"
    ;;
  bnb)
    settings GETH IPC
    programs "$GETH" console block_time
    ;;
  near)
    settings KEY PLACE UNIT SYSTEMCTL RPC_URL
    programs curl cmp "$SYSTEMCTL" status block_time
    files "$KEY"
    require_copy "$KEY" "$PLACE"
    ;;
  substrate)
    settings KEYS KEYSTORE SYSTEMCTL
    programs curl cmp "$SYSTEMCTL"
    files "$KEYS"/*
    for key in "$KEYS"/*; do require_copy "$key" "$KEYSTORE/${key##*/}"; done
    ;;
  monad)
    follower
    settings ADDRESS PORT AUTHENTICATED_PORT CONFIG ENVIRONMENT
    programs awk monad-sign-name-record
    files "$ENVIRONMENT" "$CONFIG/id-secp" "$CONFIG/node.toml"
    ;;
  keyfile) keyfile ;;
  sui | aptos | avalanche | hyperliquid) follower ;;
  *) fail "'${2:-}' is no folder of deploy/agent: name the one from which your hooks come" ;;
esac
