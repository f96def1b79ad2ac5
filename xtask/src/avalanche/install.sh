#!/bin/sh
# Runs in a host. Installs the hooks for a node with a key file, as deploy/agent/README.md says.
# Arguments: the directory of the test, the name of the host, its address, and the node ID with stake.
set -eu
home=$1 host=$2 address=$3 identity=$4

useradd --create-home --home-dir /var/lib/avalanchego avalanche
mkdir /etc/avalanchego /etc/interlock
cp -r "$home/keys/staked" /etc/avalanchego/validator
cp -r "$home/keys/$host" /etc/avalanchego/follower
cp "$home/$host/node.json" /etc/avalanchego
chown -R avalanche /etc/avalanchego

cp -r /mnt/agent/common /mnt/agent/keyfile "$home/$host/agent.toml" /etc/interlock
cp /mnt/agent/interlock-agent.service /mnt/agent/keyfile/keyfile@.service /etc/systemd/system
# All hosts have one loopback interface, so each has its own address there.
sed -i -e "s/CHANGE_ME/$identity/" -e "s/127.0.0.1/$address/" \
  -e 's|--data-dir|--config-file=/etc/avalanchego/node.json &|' /etc/interlock/keyfile/keyfile.conf
mkdir /etc/systemd/system/interlock-agent.service.d
printf '[Service]\nStandardOutput=append:/var/log/agent.log\n' > /etc/systemd/system/interlock-agent.service.d/log.conf

install -d -m 700 /var/lib/interlock-agent
systemctl daemon-reload
interlock agent check --config /etc/interlock/agent.toml
systemctl enable --now interlock-agent
