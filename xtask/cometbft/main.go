// A CometBFT node for `cargo xtask real-chain`, with what the released one does not do by itself: each precommit for a
// block has an extension with content, and the first validator of a network signs with secp256k1, unless the name of
// this program ends with "-ed25519". If it ends with "-oracle", each node has its own extensions, as with a price oracle.
// Everything else is CometBFT's own.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cometbft/cometbft/abci/example/kvstore"
	abci "github.com/cometbft/cometbft/abci/types"
	cmd "github.com/cometbft/cometbft/cmd/cometbft/commands"
	cfg "github.com/cometbft/cometbft/config"
	"github.com/cometbft/cometbft/crypto/secp256k1"
	"github.com/cometbft/cometbft/libs/cli"
	"github.com/cometbft/cometbft/libs/log"
	nm "github.com/cometbft/cometbft/node"
	"github.com/cometbft/cometbft/p2p"
	"github.com/cometbft/cometbft/privval"
	"github.com/cometbft/cometbft/proxy"
	"github.com/cometbft/cometbft/types"
	"github.com/spf13/cobra"
)

// The key-value store of CometBFT's examples, with extensions that its other nodes check.
type application struct {
	*kvstore.Application
	// The start of each extension of this node.
	source string
}

func extension(height int64) string { return fmt.Sprintf("a price of height %d", height) }

func (app application) ExtendVote(_ context.Context, vote *abci.RequestExtendVote) (*abci.ResponseExtendVote, error) {
	return &abci.ResponseExtendVote{VoteExtension: []byte(app.source + extension(vote.Height))}, nil
}

func (application) VerifyVoteExtension(
	_ context.Context, vote *abci.RequestVerifyVoteExtension,
) (*abci.ResponseVerifyVoteExtension, error) {
	status := abci.ResponseVerifyVoteExtension_REJECT
	if strings.HasSuffix(string(vote.VoteExtension), extension(vote.Height)) {
		status = abci.ResponseVerifyVoteExtension_ACCEPT
	}
	return &abci.ResponseVerifyVoteExtension{Status: status}, nil
}

func newNode(config *cfg.Config, logger log.Logger) (*nm.Node, error) {
	nodeKey, err := p2p.LoadOrGenNodeKey(config.NodeKeyFile())
	if err != nil {
		return nil, err
	}
	source := ""
	if strings.HasSuffix(os.Args[0], "-oracle") {
		source = config.Moniker + ": "
	}
	return nm.NewNode(
		config,
		privval.LoadOrGenFilePV(config.PrivValidatorKeyFile(), config.PrivValidatorStateFile()),
		nodeKey,
		proxy.NewLocalClientCreator(application{kvstore.NewInMemoryApplication(), source}),
		nm.DefaultGenesisDocProviderFunc(config),
		cfg.DefaultDBProvider,
		nm.DefaultMetricsProvider(config.Instrumentation),
		logger,
	)
}

// Gives the validator of node0 another key, and its chain the parameters for both.
func change(network string) error {
	config := cfg.DefaultConfig().SetRoot(filepath.Join(network, "node0"))
	validator := privval.LoadFilePV(config.PrivValidatorKeyFile(), config.PrivValidatorStateFile())
	if !strings.HasSuffix(os.Args[0], "-ed25519") {
		validator = privval.NewFilePV(
			secp256k1.GenPrivKey(), config.PrivValidatorKeyFile(), config.PrivValidatorStateFile())
		validator.Save()
	}
	files, err := filepath.Glob(filepath.Join(network, "node*", "config", "genesis.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		genesis, err := types.GenesisDocFromFile(file)
		if err != nil {
			return err
		}
		genesis.Validators[0].PubKey = validator.Key.PubKey
		genesis.Validators[0].Address = validator.Key.Address
		genesis.ConsensusParams.Validator.PubKeyTypes = []string{
			types.ABCIPubKeyTypeEd25519, types.ABCIPubKeyTypeSecp256k1}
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
		return change(command.Flag("o").Value.String())
	}
	root := cmd.RootCmd
	root.AddCommand(testnet, cmd.ShowNodeIDCmd, cmd.VersionCmd, cmd.NewRunNodeCmd(newNode))
	home := filepath.Join(os.Getenv("HOME"), cfg.DefaultTendermintDir)
	if err := cli.PrepareBaseCmd(root, "CMT", home).Execute(); err != nil {
		os.Exit(1)
	}
}
