#!/bin/sh
# Makes a local network for `interlock chaos chain`. If your chain has other commands, change a copy of this script,
# and give it with --genesis. It gets the program of the chain and an empty directory, and must leave there:
#
#   node0 to node3   the homes of four validators with equal power
#   node4            the home of a full node, with the same config/genesis.json
#   NODE/id          in each home: the ID of the node for its peers
#   options          further options of `PROGRAM start --home NODE`, one on each line
#
# Interlock then sets ports, peers and signers.
set -eu
program=$1
cd "$2"

# has COMMAND [PARENT]: whether the program has this command.
has() { "$program" ${2:+"$2"} --help 2>&1 | grep -Eq "^ +$1( |\$)"; }
# configure NAME VALUE: in the config.toml of each node.
configure() { sed -i "s/^$1 = .*/$1 = \"$2\"/" node?/config/config.toml; }

cosmos_sdk() {
    # Chains with an EVM accept only this form.
    chain_id=local_9000-1
    # These are still several units of voting power if the coin has 18 decimals.
    stake=1000000000000000000000
    balance=${stake}0
    # Older programs have the commands of `genesis` at the top.
    genesis=
    has gentx || genesis=genesis

    for node in node0 node1 node2 node3 node4; do
        "$program" init $node --chain-id $chain_id --home $node 2>init.log || { cat init.log; exit 1; }
        # Some programs print it on stderr.
        "$program" tendermint show-node-id --home $node >id.log 2>&1 || true
        grep -Ex '[0-9a-f]{40}' id.log >$node/id || { cat id.log; exit 1; }
    done
    cp node0/config/genesis.json .
    coin=$(sed -n 's/.*"bond_denom": *"\([^"]*\)".*/\1/p' genesis.json | head -n 1)

    mkdir gentx
    for node in node0 node1 node2 node3; do
        cp genesis.json $node/config
        "$program" keys add validator --keyring-backend test --no-backup --home $node
        address=$("$program" keys show validator --address --keyring-backend test --home $node)
        "$program" $genesis add-genesis-account "$address" "$balance$coin" --home $node
        "$program" $genesis gentx validator "$stake$coin" --chain-id $chain_id --keyring-backend test --ip 127.0.0.1 \
            --output-document gentx/$node.json --home $node
        cp $node/config/genesis.json .
    done
    "$program" $genesis collect-gentxs --gentx-dir gentx --home node3 2>collect.log || { cat collect.log; exit 1; }

    # The usual window is so short that the planned outages could jail the validator.
    sed 's/"signed_blocks_window": *"[0-9]*"/"signed_blocks_window": "10000"/' node3/config/genesis.json >genesis.json
    for node in node?; do cp genesis.json "$node/config"; done
    configure timeout_commit 1s
    echo "--minimum-gas-prices=0$coin" >options
}

# CometBFT with its example application. It makes about two blocks per second.
cometbft() {
    "$program" testnet --v 4 --n 1 --o .
    for node in node?; do "$program" show-node-id --home "$node" >"$node/id"; done
    configure timeout_propose 600ms
    configure timeout_prevote 200ms
    configure timeout_precommit 200ms
    configure timeout_commit 300ms
    configure peer_gossip_sleep_duration 25ms
    echo --proxy_app=kvstore >options
}

echo "running $program --help"
"$program" --help >help.log 2>&1 || { cat help.log; exit 1; }
echo "making the homes"

if has keys; then
    cosmos_sdk
elif has testnet; then
    cometbft
else
    echo "$program has neither the command 'keys' of the Cosmos SDK nor 'testnet' of CometBFT"
    exit 1
fi
