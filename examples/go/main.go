// A CometBFT node that keeps its validator key, and asks Interlock before each signature.
//
// Usage: INTERLOCK_KEY_URL=http://127.0.0.1:7406/v1/keys/my-key guarded-node start --home DIRECTORY
package main

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/cometbft/cometbft/cmd/cometbft/commands"
	cfg "github.com/cometbft/cometbft/config"
	"github.com/cometbft/cometbft/libs/cli"
	"github.com/cometbft/cometbft/libs/log"
	"github.com/cometbft/cometbft/node"
	"github.com/cometbft/cometbft/p2p"
	"github.com/cometbft/cometbft/privval"
	"github.com/cometbft/cometbft/proxy"
)

func newNode(config *cfg.Config, logger log.Logger) (*node.Node, error) {
	api := interlock{keyURL: os.Getenv("INTERLOCK_KEY_URL"), program: rand.Text()}
	if api.keyURL == "" {
		return nil, errors.New("set INTERLOCK_KEY_URL, such as http://127.0.0.1:7406/v1/keys/my-key")
	}
	if config.PrivValidatorListenAddr != "" {
		return nil, errors.New("remove priv_validator_laddr: CometBFT would use that signer, and not ask Interlock")
	}
	nodeKey, err := p2p.LoadOrGenNodeKey(config.NodeKeyFile())
	if err != nil {
		return nil, err
	}
	key := privval.LoadFilePV(config.PrivValidatorKeyFile(), config.PrivValidatorStateFile())
	validator, err := node.NewNode(
		config,
		guardedValidator{PrivValidator: key, interlock: api},
		nodeKey,
		proxy.DefaultClientCreator(config.ProxyApp, config.ABCI, config.DBDir()),
		node.DefaultGenesisDocProviderFunc(config),
		cfg.DefaultDBProvider,
		node.DefaultMetricsProvider(config.Instrumentation),
		logger,
	)
	if err != nil {
		return nil, err
	}
	go reportHealth(api, validator, logger)
	return validator, nil
}

// reportHealth tells the signer each second that this node runs. A node that is still syncing must not get the lease.
// A node that hangs later loses the lease too, because its standby asks for positions that the holder does not sign.
func reportHealth(api interlock, validator *node.Node, logger log.Logger) {
	for range time.Tick(time.Second) {
		healthy := !validator.ConsensusReactor().WaitSync()
		if err := api.post("lease", map[string]any{"healthy": healthy}); err != nil {
			logger.Debug("This node does not hold the lease", "err", err)
		}
	}
}

func main() {
	root := commands.RootCmd
	root.AddCommand(commands.InitFilesCmd, commands.ShowNodeIDCmd, commands.NewRunNodeCmd(newNode))
	home := filepath.Join(os.Getenv("HOME"), cfg.DefaultTendermintDir)
	if err := cli.PrepareBaseCmd(root, "CMT", home).Execute(); err != nil {
		os.Exit(1)
	}
}
