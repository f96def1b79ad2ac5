// A Cosmos SDK chain for `cargo xtask witness` and `chain-life`, with only what judges a validator: staking, slashing
// for downtime, and evidence of double signs. Its commands are those of the SDK.
package main

import (
	"fmt"
	"os"

	"cosmossdk.io/depinject"
	"cosmossdk.io/log/v2"
	cmtcfg "github.com/cometbft/cometbft/config"
	dbm "github.com/cosmos/cosmos-db"
	"github.com/cosmos/cosmos-sdk/client"
	"github.com/cosmos/cosmos-sdk/client/flags"
	"github.com/cosmos/cosmos-sdk/client/keys"
	clienttx "github.com/cosmos/cosmos-sdk/client/tx"
	"github.com/cosmos/cosmos-sdk/codec"
	codectypes "github.com/cosmos/cosmos-sdk/codec/types"
	"github.com/cosmos/cosmos-sdk/runtime"
	"github.com/cosmos/cosmos-sdk/server"
	svrcmd "github.com/cosmos/cosmos-sdk/server/cmd"
	servertypes "github.com/cosmos/cosmos-sdk/server/types"
	"github.com/cosmos/cosmos-sdk/testutil/configurator"
	sdk "github.com/cosmos/cosmos-sdk/types"
	"github.com/cosmos/cosmos-sdk/types/module"
	_ "github.com/cosmos/cosmos-sdk/x/auth"
	_ "github.com/cosmos/cosmos-sdk/x/auth/tx/config"
	authtypes "github.com/cosmos/cosmos-sdk/x/auth/types"
	_ "github.com/cosmos/cosmos-sdk/x/bank"
	_ "github.com/cosmos/cosmos-sdk/x/consensus"
	_ "github.com/cosmos/cosmos-sdk/x/evidence"
	"github.com/cosmos/cosmos-sdk/x/genutil"
	genutilcli "github.com/cosmos/cosmos-sdk/x/genutil/client/cli"
	genutiltypes "github.com/cosmos/cosmos-sdk/x/genutil/types"
	_ "github.com/cosmos/cosmos-sdk/x/slashing"
	slashingtypes "github.com/cosmos/cosmos-sdk/x/slashing/types"
	_ "github.com/cosmos/cosmos-sdk/x/staking"
	"github.com/spf13/cobra"
)

const home = ".stakechain"

func modules(logger log.Logger) depinject.Config {
	basics := map[string]module.AppModuleBasic{
		genutiltypes.ModuleName: genutil.NewAppModuleBasic(genutiltypes.DefaultMessageValidator),
	}
	return depinject.Configs(depinject.Supply(logger, basics), configurator.NewAppConfig(
		configurator.AuthModule(), configurator.BankModule(), configurator.TxModule(), configurator.ConsensusModule(),
		configurator.StakingModule(), configurator.SlashingModule(), configurator.EvidenceModule(), configurator.GenutilModule(),
	))
}

func newApp(logger log.Logger, db dbm.DB, options servertypes.AppOptions) servertypes.Application {
	var builder *runtime.AppBuilder
	must(depinject.Inject(modules(logger), &builder))
	app := builder.Build(db, server.DefaultBaseappOptions(options)...)
	must(app.Load(true))
	return app
}

// The SDK has `slashing unjail` only through AutoCLI, which is a further module.
func slashingCommand() *cobra.Command {
	unjail := &cobra.Command{Use: "unjail", RunE: func(command *cobra.Command, _ []string) error {
		context, err := client.GetClientTxContext(command)
		if err != nil {
			return err
		}
		message := &slashingtypes.MsgUnjail{ValidatorAddr: sdk.ValAddress(context.GetFromAddress()).String()}
		return clienttx.GenerateOrBroadcastTxCLI(context, command.Flags(), message)
	}}
	flags.AddTxFlagsToCmd(unjail)
	slashing := &cobra.Command{Use: "slashing"}
	slashing.AddCommand(unjail)
	return slashing
}

func main() {
	var (
		cdc      codec.Codec
		registry codectypes.InterfaceRegistry
		txConfig client.TxConfig
		basics   module.BasicManager
	)
	must(depinject.Inject(modules(log.NewNopLogger()), &cdc, &registry, &txConfig, &basics))
	context := client.Context{}.WithCodec(cdc).WithInterfaceRegistry(registry).WithTxConfig(txConfig).
		WithAccountRetriever(authtypes.AccountRetriever{}).WithInput(os.Stdin).WithViper("")
	root := &cobra.Command{Use: "stakechain", PersistentPreRunE: func(command *cobra.Command, _ []string) error {
		if err := client.SetCmdClientContextHandler(context, command); err != nil {
			return err
		}
		return server.InterceptConfigsPreRunHandler(command, "", nil, cmtcfg.DefaultConfig())
	}}
	tx := &cobra.Command{Use: "tx"}
	basics.AddTxCommands(tx)
	tx.AddCommand(slashingCommand())
	root.AddCommand(genutilcli.InitCmd(basics, home), genutilcli.Commands(txConfig, basics, home), keys.Commands(), tx)
	server.AddCommands(root, home, newApp, nil, func(*cobra.Command) {})
	must(svrcmd.Execute(root, "", home))
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
