//! `interlock demo` and `interlock dev`: guard clusters on this machine that keep nothing.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::operator::wrong_option;
use clap::Args;
use interlock_command::error::CommandError;
use interlock_command::shutdown::wait_for_shutdown;
use interlock_demos::dev::{self, Access, DevCluster};
use interlock_demos::{DemoError, Scenario, render, render_ethereum, run_cometbft, run_ethereum};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// With Ethereum validators: two active signers with the same keys
    #[arg(long)]
    ethereum: bool,
    /// With a split key: three machines, of which any two sign
    #[arg(long, conflicts_with = "ethereum")]
    split: bool,
    /// With a forgotten copy of the key: the witness notices it on the chain, and freezes the key
    #[arg(long, conflicts_with_all = ["ethereum", "split"])]
    forgotten_copy: bool,
    #[command(flatten)]
    output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Port of the holder's local API; the standby has the next one. 0: any free ports
    #[arg(long, default_value_t = 7406, value_parser = clap::value_parser!(u16).range(..65_535))]
    port: u16,
    /// Enroll the signers, but leave them to programs with the Rust library
    #[arg(long, conflicts_with = "port")]
    library: bool,
    #[command(flatten)]
    output: OutputFormat,
}

pub(crate) async fn demo(args: &DemoArgs) -> Result<(), CliError> {
    if args.ethereum {
        return output::show(args.output, &run_ethereum().await?, render_ethereum);
    }

    let scenario = if args.forgotten_copy {
        Scenario::ForgottenCopy
    } else if args.split {
        Scenario::SplitKey
    } else {
        Scenario::Failovers
    };
    output::show(args.output, &run_cometbft(scenario).await?, render)
}

pub(crate) async fn dev(args: &DevArgs) -> Result<(), CliError> {
    let access = match args.port {
        _ if args.library => Access::Library,
        0 => Access::FreePorts,
        port => Access::Port(port),
    };

    // A terminal that closes must leave no files behind either.
    let mut hangup = signal(SignalKind::hangup()).map_err(CommandError::Signals)?;
    let mut cluster = DevCluster::default();
    let serve = async {
        let view = cluster.start(access).await.map_err(|error| match error {
            DemoError::PortInUse { .. } => wrong_option("--port", format!("{error}: give another port")),
            other => other.into(),
        })?;
        output::show(args.output, &view, dev::render)?;
        std::future::pending().await
    };

    let served = tokio::select! {
        biased;
        signal = wait_for_shutdown(false) => signal.map(drop).map_err(|error| CommandError::Signals(error).into()),
        _ = hangup.recv() => Ok(()),
        failed = serve => failed,
    };
    cluster.end().await?;
    served
}
