// A node of Polygon's fork of CometBFT, for `cargo xtask real-chain --polygon`. Each precommit for a block has both
// extensions, as with Heimdall. Everything else is the fork's own, also its secp256k1 keys that sign like Ethereum.
package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cometbft/cometbft/abci/example/kvstore"
	abci "github.com/cometbft/cometbft/abci/types"
	cmd "github.com/cometbft/cometbft/cmd/cometbft/commands"
	cfg "github.com/cometbft/cometbft/config"
	"github.com/cometbft/cometbft/libs/cli"
	"github.com/cometbft/cometbft/libs/log"
	nm "github.com/cometbft/cometbft/node"
	"github.com/cometbft/cometbft/p2p"
	"github.com/cometbft/cometbft/privval"
	"github.com/cometbft/cometbft/proxy"
	"github.com/cometbft/cometbft/types"
	"github.com/spf13/cobra"
)

type application struct{ *kvstore.Application }

// The second extension is in turn empty, a text, and of the form of a checkpoint: the byte 1, and six numbers.
func (application) ExtendVote(_ context.Context, vote *abci.RequestExtendVote) (*abci.ResponseExtendVote, error) {
	text := fmt.Appendf(nil, "\tno checkpoint at height %d", vote.Height)
	checkpoint := binary.BigEndian.AppendUint64(append([]byte{1}, make([]byte, 184)...), uint64(vote.Height))
	second := [][]byte{nil, text, checkpoint}[vote.Height%3]
	return &abci.ResponseExtendVote{VoteExtension: []byte("side votes"), NonRpExtension: second}, nil
}

func newNode(config *cfg.Config, logger log.Logger) (*nm.Node, error) {
	nodeKey, err := p2p.LoadOrGenNodeKey(config.NodeKeyFile())
	if err != nil {
		return nil, err
	}
	return nm.NewNode(
		config,
		privval.LoadOrGenFilePV(config.PrivValidatorKeyFile(), config.PrivValidatorStateFile()),
		nodeKey,
		proxy.NewLocalClientCreator(application{kvstore.NewInMemoryApplication()}),
		nm.DefaultGenesisDocProviderFunc(config),
		cfg.DefaultDBProvider,
		nm.DefaultMetricsProvider(config.Instrumentation),
		logger,
	)
}

func enableExtensions(network string) error {
	files, err := filepath.Glob(filepath.Join(network, "node*", "config", "genesis.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		genesis, err := types.GenesisDocFromFile(file)
		if err != nil {
			return err
		}
		genesis.ConsensusParams.ABCI.VoteExtensionsEnableHeight = 1
		if err := genesis.SaveAs(file); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	testnet := cmd.TestnetFilesCmd
	write := testnet.RunE
	testnet.RunE = func(command *cobra.Command, arguments []string) error {
		if err := write(command, arguments); err != nil {
			return err
		}
		return enableExtensions(command.Flag("o").Value.String())
	}
	root := cmd.RootCmd
	root.AddCommand(testnet, cmd.ShowNodeIDCmd, cmd.VersionCmd, cmd.NewRunNodeCmd(newNode))
	home := filepath.Join(os.Getenv("HOME"), cfg.DefaultTendermintDir)
	if err := cli.PrepareBaseCmd(root, "CMT", home).Execute(); err != nil {
		os.Exit(1)
	}
}
