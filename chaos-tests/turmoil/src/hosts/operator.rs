//! The operator on a host: adds the keys, and then does what the world says, one order after the other or several at
//! once, sensible or not.

use crate::hosts::guard::{client_address, peer_address};
use crate::hosts::other_client::OtherClient;
use crate::hosts::program;
use crate::keys::{Key, Validator};
use crate::plan::{Plan, signer_name};
use interlock_client::{Channels, GuardEndpoint, KeySelector, OperatorClient, TlsFiles};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::generic::GenericClaim;
use interlock_core::{Claim, KeyId};
use interlock_proto::v1::change_members_request::Goal;
use interlock_proto::{claim_to_wire, v1};
use interlock_testkit::ethereum::MAINNET_ROOT;
use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// How long a call is tried.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often an operator looks whether a key is frozen no more.
const LOOKS: u32 = 8;
/// The time between two looks: together they are longer than a command may be on its way.
pub(crate) const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Between two attempts.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);
/// Steps of one change of members that are tried.
const STEPS_MAX: u32 = 40;

/// What the operator shall do.
#[derive(Debug, Clone)]
pub(crate) enum Order {
    Failover {
        key: String,
        to: Option<String>,
        force: bool,
    },
    TransferLeader {
        to: Option<u64>,
    },
    Freeze {
        key: String,
    },
    Unfreeze {
        key: String,
    },
    AddNode {
        id: u64,
    },
    RemoveNode {
        id: u64,
    },
    SetSigners {
        key: String,
        signers: Vec<String>,
    },
    SetPrimary {
        key: String,
        signer: String,
    },
    SaveBackup,
    /// Reads the status of the leader into this place.
    Status(Rc<RefCell<Option<v1::NodeStatusResponse>>>),
    LiftQuarantine {
        key: String,
    },
    /// Another client signs with a validator key for a while.
    Lend,
}

/// The operator, as the world sees it.
pub(crate) struct Operator {
    files: TlsFiles,
    guards: Vec<u64>,
    keys: Rc<Vec<v1::AddKeyRequest>>,
    validators: Rc<Vec<v1::AddKeyRequest>>,
    orders: UnboundedSender<Order>,
    inbox: Rc<RefCell<Option<UnboundedReceiver<Order>>>>,
    /// The newest one that was saved.
    pub(crate) backup: Rc<RefCell<Option<Vec<u8>>>>,
    pub(crate) other_client: Option<Rc<OtherClient>>,
}

impl Operator {
    pub(crate) fn new(plan: &Plan, keys: &[Key], validators: &[Validator], files: TlsFiles) -> Operator {
        let (orders, inbox) = unbounded_channel();
        let signers: Vec<String> = (0..plan.signers).map(signer_name).collect();
        let add = |(key, window): (&Key, &u64)| v1::AddKeyRequest {
            name: key.name.clone(),
            protocol: "cometbft".to_owned(),
            chain_id: key.chain_id.clone(),
            public_key: key.secret.verifying_key().to_bytes().to_vec(),
            signers: signers.clone(),
            claim: Some(claim_to_wire(&Claim::Cometbft(CometbftClaim::floor(0)))),
            window_heights: Some(*window),
            ..v1::AddKeyRequest::default()
        };
        let add_validator = |validator: &Validator| v1::AddKeyRequest {
            name: validator.name.clone(),
            protocol: "ethereum".to_owned(),
            chain_id: MAINNET_ROOT.to_owned(),
            public_key: validator.public_key.to_vec(),
            signers: (0..plan.clients()).map(|client| plan.signer_of_client(client)).collect(),
            claim: Some(claim_to_wire(&Claim::Ethereum(EthereumClaim::default()))),
            ..v1::AddKeyRequest::default()
        };
        let add_generic = || v1::AddKeyRequest {
            name: program::KEY.to_owned(),
            protocol: "generic".to_owned(),
            chain_id: program::KEY.to_owned(),
            public_key: program::PUBLIC_KEY.to_vec(),
            signers: signers.clone(),
            claim: Some(claim_to_wire(&Claim::Generic(GenericClaim::default()))),
            ..v1::AddKeyRequest::default()
        };
        Operator {
            files,
            guards: (1..=plan.guards + u64::from(plan.joiner)).collect(),
            keys: Rc::new(
                keys.iter().zip(&plan.windows).map(add).chain(plan.has_program.then(add_generic)).collect(),
            ),
            validators: Rc::new(validators.iter().map(add_validator).collect()),
            orders,
            inbox: Rc::new(RefCell::new(Some(inbox))),
            backup: Rc::default(),
            other_client: validators.last().map(|validator| Rc::new(OtherClient::of(validator))),
        }
    }

    /// The host runs it as long as the world lasts.
    pub(crate) fn order(&self, order: Order) {
        let _ = self.orders.send(order);
    }

    /// What the host runs. An operator is never restarted.
    pub(crate) fn process(&self) -> impl Fn() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + use<> {
        let (files, guards) = (self.files.clone(), self.guards.clone());
        let (keys, validators) = (Rc::clone(&self.keys), Rc::clone(&self.validators));
        let (inbox, backup) = (Rc::clone(&self.inbox), Rc::clone(&self.backup));
        let other_client = self.other_client.clone();
        move || {
            let (files, guards, backup) = (files.clone(), guards.clone(), Rc::clone(&backup));
            let other_client = other_client.clone();
            let (keys, validators) = (Rc::clone(&keys), Rc::clone(&validators));
            let inbox = inbox.borrow_mut().take();
            Box::pin(async move {
                let client = connect(&files, &guards)?;
                for key in keys.iter() {
                    while let Err(error) = client.add_key(key.clone()).await {
                        tracing::info!("key {} is not added yet: {error}", key.name);
                        tokio::time::sleep(PAUSE).await;
                    }
                }
                if !validators.is_empty() {
                    add_validators(&client, &validators).await;
                }
                if let Some(mut inbox) = inbox {
                    while let Some(order) = inbox.recv().await {
                        let (client, backup) = (client.clone(), Rc::clone(&backup));
                        tokio::task::spawn_local(obey(client, order, backup, other_client.clone()));
                    }
                }
                std::future::pending().await
            })
        }
    }
}

fn connect(files: &TlsFiles, guards: &[u64]) -> Result<OperatorClient, Box<dyn std::error::Error>> {
    let tls = files.load()?;
    let endpoint = |id: &u64| GuardEndpoint { id: *id, address: client_address(*id) };
    let endpoints: Vec<GuardEndpoint> = guards.iter().map(endpoint).collect();
    Ok(OperatorClient::new(Channels::new(&endpoints, &tls)?, PATIENCE))
}

async fn add_validators(client: &OperatorClient, validators: &[v1::AddKeyRequest]) {
    while let Err(error) = client.add_shared_keys(validators.to_vec()).await {
        tracing::info!("the validators are not added yet: {error}");
        tokio::time::sleep(PAUSE).await;
    }
}

async fn obey(
    client: OperatorClient,
    order: Order,
    backup: Rc<RefCell<Option<Vec<u8>>>>,
    other_client: Option<Rc<OtherClient>>,
) {
    let outcome = match order.clone() {
        Order::Failover { key, to, force } => failover(&client, key, to, force).await,
        Order::TransferLeader { to } => {
            client.transfer_leader(to).await.map(|(leader, _)| format!("{leader} leads")).map_err(text)
        }
        Order::Freeze { key } => set_frozen(&client, key, true).await,
        Order::Unfreeze { key } => unfreeze(&client, key).await,
        Order::AddNode { id } => {
            let (peer_address, client_address) = (peer_address(id), client_address(id));
            change(&client, Goal::Add(v1::NewMember { node_id: id, peer_address, client_address })).await
        }
        Order::RemoveNode { id } => change(&client, Goal::Remove(id)).await,
        Order::SetPrimary { key, signer } => set_primary(&client, key, signer).await,
        Order::SetSigners { key, signers } => set_signers(&client, key, signers).await,
        Order::SaveBackup => client.save_backup().await.map_err(text).map(|bytes| {
            *backup.borrow_mut() = Some(bytes);
            "saved".to_owned()
        }),
        Order::LiftQuarantine { key } => lift_quarantine(&client, key).await,
        Order::Status(place) => {
            let reports =
                client.node_status_with(v1::NodeStatusRequest { with_health: true, brief: true }).await;
            let answers = reports.into_iter().filter_map(|report| report.status.ok());
            *place.borrow_mut() =
                answers.max_by_key(|answer| (answer.term, answer.leader == Some(answer.node_id)));
            return;
        }
        Order::Lend => match other_client {
            Some(other) => other.borrow(&client).await,
            None => Err("this world has no validator".to_owned()),
        },
    };
    match outcome {
        Ok(done) => tracing::info!("{order:?}: {done}"),
        Err(error) => tracing::info!("{order:?}: {error}"),
    }
}

fn text(error: interlock_client::OperatorError) -> String {
    error.to_string()
}

async fn failover(
    client: &OperatorClient,
    name: String,
    to: Option<String>,
    force: bool,
) -> Result<String, String> {
    let reason = "an exercise".to_owned();
    let request = v1::FailoverRequest { name, to, force, reason, ..v1::FailoverRequest::default() };
    client.failover(request).await.map(|moved| format!("{} holds it", moved.holder)).map_err(text)
}

async fn set_frozen(client: &OperatorClient, name: String, frozen: bool) -> Result<String, String> {
    let shown = client.show_key(&KeySelector::Name(name)).await.map_err(text)?;
    let key = shown.key.ok_or("the answer has no key")?;
    let id: KeyId = interlock_proto::key_id(&key.key_id).map_err(|error| error.to_string())?;
    let changed = if frozen {
        client.freeze(id, key.version, "an exercise").await
    } else {
        client.unfreeze(id, key.version, "the exercise is over").await
    };
    changed.map(|change| format!("version {}", change.version)).map_err(text)
}

async fn set_signers(client: &OperatorClient, name: String, signers: Vec<String>) -> Result<String, String> {
    let shown = client.show_key(&KeySelector::Name(name)).await.map_err(text)?;
    let v1::Key { key_id, version, .. } = shown.key.ok_or("the answer has no key")?;
    let request = v1::SetSignersRequest {
        key_id,
        expected_version: version,
        signers,
        reason: "an exercise".to_owned(),
    };
    client.set_signers(request).await.map(|change| format!("version {}", change.version)).map_err(text)
}

async fn set_primary(client: &OperatorClient, name: String, signer: String) -> Result<String, String> {
    let shown = client.show_key(&KeySelector::Name(name)).await.map_err(text)?;
    let v1::Key { key_id, version, .. } = shown.key.ok_or("the answer has no key")?;
    let request = v1::SetPrimaryRequest {
        key_id,
        expected_version: version,
        signer: Some(signer),
        reason: "an exercise".to_owned(),
    };
    client.set_primary(request).await.map(|change| format!("version {}", change.version)).map_err(text)
}

/// Tries until it is done: nobody else does it.
async fn lift_quarantine(client: &OperatorClient, name: String) -> Result<String, String> {
    let attestation = "all nodes are lost, all signers pinned anew".to_owned();
    loop {
        if let Ok(shown) = client.show_key(&KeySelector::Name(name.clone())).await
            && let Some(key) = shown.key
        {
            let (key_id, expected_version) = (key.key_id, key.version);
            let request = v1::LiftQuarantineRequest {
                key_id,
                expected_version,
                attestation: attestation.clone(),
                ..v1::LiftQuarantineRequest::default()
            };
            match client.lift_quarantine(request).await {
                Ok(change) => return Ok(format!("version {}", change.version)),
                Err(error) => tracing::info!("key {name} stays quarantined: {error}"),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Looks again, as the refusal of an outdated version says, and once more after it is done: a freeze that was ordered
/// before may still be on its way.
async fn unfreeze(client: &OperatorClient, name: String) -> Result<String, String> {
    let mut outcome = set_frozen(client, name.clone(), false).await;
    for _ in 1..LOOKS {
        tokio::time::sleep(LOOK_AGAIN).await;
        outcome = set_frozen(client, name.clone(), false).await;
    }
    outcome
}

async fn change(client: &OperatorClient, goal: Goal) -> Result<String, String> {
    for _ in 0..STEPS_MAX {
        let response = client.change_members(&goal).await.map_err(text)?;
        if response.stage() == v1::ChangeStage::Done {
            return Ok("done".to_owned());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err("it does not come to an end".to_owned())
}
