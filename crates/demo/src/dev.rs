//! A guard cluster and two signers for a programmer, with one generic key. It keeps nothing.

use super::files::{PAIR, free_addresses, signer_options};
use super::screen::Status;
use super::stage::Stage;
use super::{DemoError, within_limits};
use interlock_client::OperatorClient;
use interlock_core::text::word;
use serde::Serialize;
use std::net::TcpListener;
use std::path::PathBuf;

const KEY: &str = "dev";
const CHAIN_ID: &str = "not-for-production";
/// Interlock never sees a signature of a generic key, so the program can sign with any key.
const PUBLIC_KEY: &str = "00";

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub struct DevView {
    status_page: String,
    operator_config: PathBuf,
    /// Of alpha and beta. Empty with `--library`.
    key_urls: Vec<String>,
    signer_configs: Vec<PathBuf>,
}

/// The terminal stays free for the user's own commands.
#[derive(Default)]
struct Quiet;

impl Status for Quiet {
    const IS_REDRAWN: bool = false;

    fn lines(&mut self) -> Vec<String> {
        Vec::new()
    }
}

/// How programs reach the signers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The programs are the signers, with the Rust library.
    Library,
    /// The local APIs have any free ports.
    FreePorts,
    /// The local API of the holder has this port, and that of the standby the next one.
    Port(u16),
}

/// The processes and files of the cluster, as far as they exist.
#[derive(Default)]
pub struct DevCluster {
    stage: Option<Stage<Quiet>>,
}

impl DevCluster {
    /// Call [`Self::end`] also if this fails or is canceled.
    pub async fn start(&mut self, access: Access) -> Result<DevView, DemoError> {
        let addresses = addresses(access)?;
        let stage = self.stage.insert(Stage::create().await?);
        within_limits(Box::pin(start(stage, &addresses))).await
    }

    pub async fn end(self) -> Result<(), DemoError> {
        match self.stage {
            Some(mut stage) => stage.end().await,
            None => Ok(()),
        }
    }
}

/// The address of each local API.
fn addresses(access: Access) -> Result<Vec<String>, DemoError> {
    let port = match access {
        Access::Library => return Ok(Vec::new()),
        Access::FreePorts => return free_addresses(PAIR.len()),
        Access::Port(port) => u32::from(port),
    };

    let addresses = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    for address in &addresses {
        TcpListener::bind(address)
            .map_err(|source| DemoError::PortInUse { address: address.clone(), source })?;
    }
    Ok(addresses.into())
}

async fn start(stage: &mut Stage<Quiet>, addresses: &[String]) -> Result<DevView, DemoError> {
    let leader = stage.start_nodes().await?;
    let key = format!(
        "--name {KEY} --protocol generic --chain-id {CHAIN_ID} --public-key {PUBLIC_KEY} --never-signed"
    );
    stage.run(&format!("key add --config operator.toml {key} {}", signer_options(PAIR))).await?;

    let section = format!(
        "\n[[key]]\nname = {KEY:?}\nprotocol = \"generic\"\nchain_id = {CHAIN_ID:?}\npublic_key = {PUBLIC_KEY:?}\n"
    );
    for (index, name) in PAIR.iter().enumerate() {
        match addresses.get(index) {
            Some(address) => {
                stage.enroll(name, &format!("\n[generic]\nlisten = {address:?}\n{section}")).await?;
                stage.start("signer", name)?;
            }
            None => stage.enroll(name, &section).await?,
        }
    }

    if !addresses.is_empty() {
        let both = async |operator: &OperatorClient| {
            let signers = super::stage::leader_of(operator).await?.signers;
            (signers.iter().filter(|signer| !signer.keys.is_empty()).count() == PAIR.len()).then_some(())
        };
        stage.wait_for("both signers are connected", both).await?;
        // Without this, no signer would be the holder before a program has called it.
        stage
            .run(&format!("failover {KEY} --config operator.toml --force --to alpha --reason start"))
            .await?;
    }
    Ok(DevView {
        status_page: format!("http://{}/", stage.files.status_pages[&leader]),
        operator_config: stage.files.path("operator.toml"),
        key_urls: addresses.iter().map(|address| format!("http://{address}/v1/keys/{KEY}")).collect(),
        signer_configs: PAIR.iter().map(|name| stage.files.path(&format!("signer-{name}.toml"))).collect(),
    })
}

/// The text for people.
pub fn render(view: &DevView) -> String {
    let mut text = format!(
        "NOT FOR PRODUCTION: Ctrl-C deletes this cluster, and all that it has permitted.\n\nStatus page: {}\n\n",
        view.status_page
    );
    if let [holder, standby] = &view.key_urls[..] {
        let body = r#"{"program": "p", "position": [1], "bytes": "aa"}"#;
        text += &format!(
            "Get a permit from the holder alpha. Other bytes at this position are then refused:\n  curl {holder}/permit -d '{body}'\n\n\
             The standby beta is {standby}.\nIt takes over if you ask it while no program has called alpha for 3 s.\n"
        );
    } else {
        text += "Give one of these to `Lease::open` in each of two programs:\n";
        text.extend(view.signer_configs.iter().map(|path| format!("  {}\n", path.display())));
    }
    let config = word(view.operator_config.display());
    text + &format!(
        "To force a failover:\n  export INTERLOCK_CONFIG={config}\n  interlock failover {KEY} --force --reason test\n"
    )
}
