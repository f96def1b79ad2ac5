// Keys, genesis and transactions of a local Avalanche network, for `cargo xtask avalanche`.
//
//	key DIRECTORY         writes new keys of a node, and prints its node ID
//	genesis DIRECTORY...  prints a genesis in which these nodes have equal stakes
//	pay URL               keeps sending transactions, because the C-Chain makes no empty blocks
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"github.com/ava-labs/avalanchego/genesis"
	"github.com/ava-labs/avalanchego/ids"
	"github.com/ava-labs/avalanchego/staking"
	"github.com/ava-labs/avalanchego/upgrade"
	"github.com/ava-labs/avalanchego/utils/constants"
	"github.com/ava-labs/avalanchego/utils/crypto/bls/signer/localsigner"
	"github.com/ava-labs/avalanchego/utils/formatting/address"
	"github.com/ava-labs/avalanchego/utils/units"
	"github.com/ava-labs/avalanchego/vms/platformvm/signer"
	"github.com/ava-labs/libevm/core/types"
	"github.com/ava-labs/libevm/crypto"
	"github.com/ava-labs/libevm/ethclient"
)

// No public network has this ID. It is also the ID of the C-Chain.
const networkID = 70707

var (
	payerKey = must(crypto.ToECDSA(crypto.Keccak256([]byte("pays on the local network"))))
	payer    = crypto.PubkeyToAddress(payerKey.PublicKey)
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// Writes the keys, unless they exist.
func staker(directory string) genesis.UnparsedStaker {
	key, cert := filepath.Join(directory, "staker.key"), filepath.Join(directory, "staker.crt")
	check(staking.InitNodeStakingKeyPair(key, cert))
	pair := must(staking.LoadTLSCertFromFiles(key, cert))
	bls := must(localsigner.FromFileOrPersistNew(filepath.Join(directory, "signer.key")))
	return genesis.UnparsedStaker{
		NodeID:        ids.NodeIDFromCert(must(staking.ParseCertificate(pair.Leaf.Raw))),
		RewardAddress: owner(),
		Signer:        must(signer.NewProofOfPossession(bls)),
	}
}

func owner() string {
	return must(address.Format("X", constants.GetHRP(networkID), payer.Bytes()))
}

func printGenesis(directories []string) {
	const evm = `{"config":{"chainId":%d},"difficulty":"0x0","gasLimit":"0x5f5e100","timestamp":"%#x",` +
		`"alloc":{"%s":{"balance":"0xffffffffffffffffffffff"}}}`
	stake := []genesis.LockedAmount{{Amount: uint64(len(directories)) * units.MegaAvax}}
	config := genesis.UnparsedConfig{
		NetworkID:            networkID,
		Allocations:          []genesis.UnparsedAllocation{{ETHAddr: payer.Hex(), AVAXAddr: owner(), UnlockSchedule: stake}},
		StartTime:            uint64(time.Now().Unix()),
		InitialStakeDuration: 30 * 24 * 60 * 60,
		InitialStakedFunds:   []string{owner()},
		CChainGenesis:        fmt.Sprintf(evm, networkID, upgrade.InitiallyActiveTime.Unix(), payer.Hex()),
	}
	for _, directory := range directories {
		config.InitialStakers = append(config.InitialStakers, staker(directory))
	}
	check(json.NewEncoder(os.Stdout).Encode(config))
}

// A failure is only logged: the node may still start, or may already have this transaction.
func pay(url string) {
	client, chain := must(ethclient.Dial(url)), types.NewEIP155Signer(big.NewInt(networkID))
	for range time.Tick(time.Second) {
		nonce, err := client.NonceAt(context.Background(), payer, nil)
		if err == nil {
			payment := &types.LegacyTx{Nonce: nonce, To: &payer, Gas: 21_000, GasPrice: big.NewInt(1e12)}
			err = client.SendTransaction(context.Background(), types.MustSignNewTx(payerKey, chain, payment))
		}
		if err != nil {
			log.Print(err)
		}
	}
}

func main() {
	switch arguments := os.Args[1:]; {
	case len(arguments) == 2 && arguments[0] == "key":
		fmt.Println(staker(arguments[1]).NodeID)
	case len(arguments) >= 2 && arguments[0] == "genesis":
		printGenesis(arguments[1:])
	case len(arguments) == 2 && arguments[0] == "pay":
		pay(arguments[1])
	default:
		log.Fatal("use: key DIRECTORY, genesis DIRECTORY..., or pay URL")
	}
}
