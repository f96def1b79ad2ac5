#!/bin/sh
# Runs in a host. Installs a hook set as deploy/agent/README.md says, and stand-ins for the programs of its chain.
# Arguments: the chain, and the name of the host.
set -eu
chain=$1
cp -r /world/agent/common /world/agent/solana.sh "/world/agent/$chain" /etc/interlock
cp "/world/$2.toml" /etc/interlock/agent.toml
find /world/agent/interlock-agent.service "/world/agent/$chain" -name '*.service' -exec cp {} /etc/systemd/system ';'
mkdir -p /etc/systemd/system/interlock-agent.service.d
printf '[Service]\nEnvironment=RUST_LOG=info,interlock_agent=debug\nStandardOutput=append:/node/agent.log\n' > /etc/systemd/system/interlock-agent.service.d/log.conf
printf 'SLOTS=1 WITHOUT_FILES=yes CLOCK_S=0 SLOT_S=0 ADDRESS=192.0.2.7\n' >> "/etc/interlock/$chain/$chain.conf"
sed -i s/CHANGE_ME/PUB/ "/etc/interlock/$chain/$chain.conf"

place() { install -D -m "$1" /dev/stdin "$2"; }
for program in /usr/bin/curl /usr/bin/agave-validator /usr/bin/firedancer /usr/bin/geth /usr/bin/neard /usr/bin/polkadot \
  /opt/sui/bin/sui-node /usr/bin/aptos-node /usr/bin/avalanchego /usr/local/bin/monad-node /usr/bin/monad-sign-name-record \
  /var/lib/hyperliquid/hl-visor; do
  place 755 "$program" < /world/stand-in.sh
done
case $chain in
  agave | firedancer) user=solana ;;
  bnb) user=bsc ;;
  keyfile) user=avalanche ;;
  substrate) user=polkadot ;;
  *) user=$chain ;;
esac
useradd "$user"
install -d -o "$user" /var/lib/solana/ledger /var/lib/firedancer/vote-history /var/lib/near /var/lib/hyperliquid/hl/hyperliquid_data
place 666 /var/lib/solana/agave-validator.log < /dev/null
# The public keys are PUB and REST.
secret=$(seq -s , 32)
echo "[$secret,1,39,64]" | place 644 /etc/solana/staked-identity.json
echo "[$secret,72,36,88]" | place 644 /etc/solana/unstaked-identity.json
# shellcheck source=/dev/null
. /world/agent/monad/monad.conf
for key in /etc/near/validator_key.json /etc/polkadot/session-keys/6772616e /etc/hyperliquid/validator.json \
  /etc/hyperliquid/non-validator.json "$CONFIG/id-secp"; do
  echo secret | place 644 "$key"
done
for role in validator follower; do echo "$role" | place 644 "/etc/avalanchego/$role/staker.key"; done
echo KEYSTORE_PASSWORD=secret | place 644 "$ENVIRONMENT"
echo 'self_address = ""' | place 644 "$CONFIG/node.toml"
printf '[Service]\nExecStart=/usr/bin/polkadot\n' > /etc/systemd/system/polkadot-sync.service

systemctl daemon-reload
for unit in agave-validator firedancer bsc neard; do
  [ ! -e "/etc/systemd/system/$unit.service" ] || systemctl enable --now "$unit"
done
systemctl enable interlock-agent
