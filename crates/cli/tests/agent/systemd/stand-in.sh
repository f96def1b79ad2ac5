#!/bin/sh
# Stands in for the node of each chain and for its clients. The test sees the directory /node:
#   running  is locked while a node runs that is or can become the validator
#   staked   exists while this node has the identity with stake
#   late     the second at which the node carries out a slow activation
#   fault    how the stand-in disobeys
#
# The answers are short forms of those in ../chains.rs, ../solana.rs and ../examples.rs, which name their sources. The
# faults are our own, and follow no source.
umask 0
cd /node || exit 1
now=$(date +%s)
read -r fault < /node/fault
is_staked() { [ -e staked ] || { [ -s late ] && [ "$(date +%s)" -ge "$(cat late)" ]; }; }
identity() { if is_staked; then echo PUB; else echo REST; fi; }

# The node carries out a slow request even if its client is killed, and even after a newer request.
stake() {
  if [ "$fault" = slow ]; then echo $(($(date +%s) + 3)) > late && : > asked && sleep 3; else : > staked; fi
}
unstake() { [ "$fault" = deaf ] || ! is_staked || rm -f staked late; }

node() {
  rm -f staked late
  [ "$1" = passive ] || : > staked
  echo $$ > pid
  exec 9>> running
  flock 9
  trap 'read -r fault < fault; if [ -e /var/lib/near/validator_key.json ]; then stake; else unstake; fi' HUP
  sleep infinity 9>&- &
  while :; do wait; done
}

case "${0##*/} $*" in
  *' --version' | *' --help' | 'firedancer configure'*) exit 0 ;;
  'agave-validator --identity'* | 'firedancer run'* | 'geth --config'* | neard*) node passive ;;
  'polkadot --validator'* | sui-node*/validator.yaml | aptos-node*/validator.yaml | avalanchego*/validator/* | \
    monad-node*/validator/id-secp* | 'hl-visor run-validator'*) node active ;;
  polkadot* | sui-node* | aptos-node* | avalanchego* | monad-node* | hl-visor*) exec sleep infinity ;;
esac

# The agent runs `verify` in its own session, so the fault `kill` would end the agent.
[ "${INTERLOCK_HOOK:-}" != verify ] || fault=none
case $fault in
  hang) exec setsid sleep infinity ;;
  # The hook leads the session. A client that runs as another user can only fail.
  kill) kill -s KILL "$(cut -d ' ' -f 6 /proc/$$/stat)" || exit 1 ;;
  slow) if [ "${INTERLOCK_HOOK:-}" = on_gain ] && flock --nonblock running true; then : > asked && sleep 3; fi ;;
esac
slot=$(date +%s%1N)
case "$*" in
  *contact-info) echo "Identity: $(identity)" ;;
  get-identity) identity ;;
  *getIdentity*) echo "{\"identity\":\"$(identity)\"}" ;;
  *set-identity*/unstaked*)
    unstake
    is_staked || echo 'set-identity: from PUB to REST' >> /var/lib/solana/agave-validator.log
    echo votes > /var/lib/firedancer/vote-history/vote_history-PUB.bin.bak ;;
  *set-identity*) stake && echo vote >> /var/lib/solana/ledger/vote_history-PUB.bin ;;
  *getSlot*) echo "{\"result\":$slot}" ;;
  *getHealth*) echo '{"result":"ok"}' ;;
  */health) echo ok ;;
  *miner.start*) stake ;;
  *miner.stop*) unstake ;;
  *eth.mining*) if is_staked; then echo true; else echo false; fi ;;
  *eth.getBlock*) echo "$now" ;;
  *'"status"'*)
    if is_staked; then account='"pool"'; else account=null; fi
    echo "{\"latest_block_time\":\"@$now\",\"validator_account_id\":$account}" ;;
  *system_health*) echo '{"isSyncing":false}' ;;
  *grandpa_roundState*) echo "{\"setId\":1,\"best\":{\"round\":$slot,}}" ;;
  */metrics) echo "last_executed_checkpoint_timestamp_ms ${now}000" ;;
  */v1) echo "{\"ledger_timestamp\":\"${now}000000\"}" ;;
  *eth_getBlockByNumber*) printf '{"timestamp":"0x%x"}\n' "$now" ;;
  *info.getNodeID*) if flock --shared --nonblock running true; then echo '{"nodeID":"REST"}'; else echo '{"nodeID":"PUB"}'; fi ;;
  *exchangeStatus*) echo "{\"time\":${now}000}" ;;
  --ip*) printf 'self_address = "%s"\nself_name_record_sig = "15e0"\n' "$2" ;;
  *) exit 2 ;;
esac
