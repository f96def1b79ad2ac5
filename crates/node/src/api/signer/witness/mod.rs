//! Takes the reports of witnesses. [`interlock_core::witness`] judges them. A foreign signature can freeze its key.
//! A node with its own key file can only [hold](crate::sessions::key_files) it.

mod validators;

use crate::api::Shared;
use crate::api::answer::no_verdict;
use crate::common::audit_wire::hex;
use crate::sessions::witnessed::{ChainView, WitnessedKey};
use interlock_core::events::{ChainRecord, Note};
use interlock_core::witness::{Block, Judgement, Outcome, REASON_PREFIX, Sighting, Witnessed, was_idle_in};
use interlock_core::{Action, Command, KeyId, KeyRecord, KeyState, Protocol, Reason, SignerId, Verdict};
use interlock_health::{CopyResponse, Downtime, Standing, one_line};
use interlock_proto::v1::witness_request::Seen;
use interlock_proto::{
    WITNESSED_MAX, block_from_wire, cluster_id, key_id, sighting_from_wire, standing_from_wire, v1,
    watched_node_from_wire,
};
use std::time::Instant;
use tonic::Status;

const NODES_MAX: usize = 32;

/// One call of one signer.
struct Call<'a> {
    shared: &'a Shared,
    signer: SignerId,
}

pub(super) async fn serve(
    shared: &Shared,
    signer: SignerId,
    request: &v1::WitnessRequest,
) -> Result<v1::WitnessResponse, Status> {
    if cluster_id(&request.cluster_id)? != shared.local.cluster {
        return Err(Status::failed_precondition("this is another guard cluster: enroll the signer again"));
    }
    let call = Call { shared, signer };
    match &request.seen {
        Some(Seen::Chain(report))
            if report.votes.len().max(report.blocks.len()).max(report.gap_blocks.len()) <= WITNESSED_MAX =>
        {
            call.chain(report).await
        }
        Some(Seen::Live(report)) if report.key_ids.len() <= WITNESSED_MAX => call.live(report).await,
        Some(Seen::Standings(report)) if report.validators.len() <= WITNESSED_MAX => {
            call.standings(report).await
        }
        Some(Seen::Epoch(report)) if report.validators.len() <= WITNESSED_MAX => call.epoch(report).await,
        _ => Err(Status::invalid_argument(format!(
            "give one report with at most {WITNESSED_MAX} of each part"
        ))),
    }
}

impl Call<'_> {
    async fn chain(&self, report: &v1::ChainReport) -> Result<v1::WitnessResponse, Status> {
        let key = key_id(&report.key_id)?;
        let votes: Result<Vec<Sighting>, _> = report.votes.iter().map(sighting_from_wire).collect();
        let votes = votes?;
        let (record, judgements) = self.judge(key, report, &votes).await?;
        let judged = report.votes.iter().zip(&votes).zip(judgements);
        let foreign: Vec<_> =
            judged.filter(|(_, it)| *it == Judgement::Foreign).map(|(vote, _)| vote).collect();

        let mut blocks = blocks_of(report);
        for block in &mut blocks {
            if foreign.iter().any(|(wire, vote)| wire.in_commit && vote.position.height == block.height) {
                block.outcome = Outcome::Foreign;
            }
        }
        let unrecorded = self.add_blocks(key, &blocks);
        if let Some((wire, vote)) = foreign.first() {
            self.raise_foreign(key, &record, wire, vote, response(report, &record) == CopyResponse::Freeze)
                .await?;
        }
        if report.record && !unrecorded.is_empty() {
            self.shared
                .proposer
                .note(vec![Note::Blocks(key, unrecorded.clone())])
                .await
                .map_err(no_verdict)?;
            self.shared.health.witnesses.lock().entry(key).or_default().set_recorded(&unrecorded);
        }
        Ok(v1::WitnessResponse {
            foreign_key_ids: foreign.first().map(|_| report.key_id.clone()).into_iter().collect(),
            active: record.state == KeyState::Active,
            starting: record.is_starting,
            skips_wait: record.skips_wait(),
            reach_height: record.reach_height(),
            gaps: self.fill_gaps(key, report).unwrap_or_default(),
            hold: self.shared.sessions.key_files.hold(key, Instant::now()),
            ..v1::WitnessResponse::default()
        })
    }

    /// Returns the gaps that this witness can read. `None`: the key has no account, or the witness reads no old block.
    fn fill_gaps(&self, key: KeyId, report: &v1::ChainReport) -> Option<Vec<v1::Heights>> {
        self.with_key(key, Protocol::Cometbft, |_, logged, witnessed| {
            let account = logged?.account.as_ref()?;
            witnessed.add_gap_blocks(report.gap_blocks.iter().filter_map(block_from_wire));

            let v1::Heights { start, end } = report.readable?;
            Some(account.gaps(start..end).map(|gap| v1::Heights { start: gap.start, end: gap.end }).collect())
        })?
    }

    /// Returns the blocks that the audit trail lacks.
    fn add_blocks(&self, key: KeyId, blocks: &[Block]) -> Vec<Block> {
        let mut keys = self.shared.health.witnesses.lock();
        let witnessed = keys.entry(key).or_default();
        let were_included = witnessed.not_included(0).is_none();
        let unrecorded = witnessed.add_blocks(blocks);
        if were_included && witnessed.not_included(0).is_some() {
            self.shared.sessions.trials.suspect(key);
        }
        unrecorded
    }

    /// The usual report has no consequence, so the applied state is enough. Anything else needs a confirmed read,
    /// because an old state lacks the newest approvals.
    async fn judge(
        &self,
        key: KeyId,
        report: &v1::ChainReport,
        votes: &[Sighting],
    ) -> Result<(KeyRecord, Vec<Judgement>), Status> {
        let judge = || {
            self.with_key(key, Protocol::Cometbft, |record, logged, witnessed| {
                let mut view = view(&self.signer, report, record);
                let known = witnessed.standing(view.at).or_else(|| logged?.standing);
                if report.standing_unexplained && is_jail(known) {
                    view.standing = known;
                }
                self.shared.sessions.key_files.record(key, &self.signer, report, view.at);
                witnessed.views.insert(self.signer.clone(), view);
                (record.clone(), witnessed.judge(record, logged, votes))
            })
        };
        if let Some((record, judgements)) = self.shared.raft.is_leader().then(judge).flatten()
            && !record.is_starting
            && !judgements.contains(&Judgement::Foreign)
        {
            return Ok((record, judgements));
        }
        self.shared.linearizable().await?;
        judge().ok_or_else(|| {
            Status::permission_denied(format!("signer {} has no CometBFT key {key}", self.signer))
        })
    }

    /// The freeze names the version that was judged. So it is refused if an operator has changed the key meanwhile.
    async fn raise_foreign(
        &self,
        key: KeyId,
        record: &KeyRecord,
        wire: &v1::SeenVote,
        vote: &Sighting,
        freeze: bool,
    ) -> Result<(), Status> {
        let (position, freezes) = (vote.position, freeze && record.state == KeyState::Active);
        let text = format!("a copy of the key signed {position}: find it and stop it");
        let is_new = self.add_finding(key, record, text, record.version.saturating_add(freezes.into()));
        let mut commands = Vec::new();
        if freezes {
            let what = format!("foreign signature at {position}: {}", hex(&wire.signature));
            commands.push(self.freeze(key, record, &what));
        }
        if freezes || is_new {
            let (sign_bytes, signature) = (wire.sign_bytes.clone().into(), wire.signature.clone().into());
            commands.push(self.entry(key, Witnessed::ForeignVote { position, sign_bytes, signature }));
            // The reason has no room for a long signature, and the audit trail may not get its entry.
            tracing::error!(
                key = %record.name, witness = %self.signer, %position, freezes,
                signature = %hex(&wire.signature), sign_bytes = %hex(&wire.sign_bytes),
                "foreign signature on the chain"
            );
        }
        self.propose(commands).await
    }

    async fn live(&self, report: &v1::LiveReport) -> Result<v1::WitnessResponse, Status> {
        let keys: Result<Vec<KeyId>, _> = report.key_ids.iter().map(|key| key_id(key)).collect();
        let (keys, epoch) = (keys?, report.epoch);
        self.shared.linearizable().await?;
        let (mut answer, mut commands) = (v1::WitnessResponse::default(), Vec::new());
        for key in keys {
            let idle = |record: &KeyRecord, _: Option<&_>, _: &mut _| {
                was_idle_in(record, epoch, report.first_slot).then(|| record.clone())
            };
            let Some(record) = self.with_key(key, Protocol::Ethereum, idle).flatten() else { continue };
            let text =
                format!("live in epoch {epoch} without an approval: find the copy of the key and stop it");
            let freezes = report.freeze && record.state == KeyState::Active;
            if freezes {
                let what = format!("live in epoch {epoch} without an approval");
                commands.push(self.freeze(key, &record, &what));
            }
            if self.add_finding(key, &record, text, record.version.saturating_add(freezes.into())) {
                commands.push(self.entry(key, Witnessed::Live { epoch }));
            }
            answer.foreign_key_ids.push(key.0.to_vec());
        }
        self.propose(commands).await.map(|()| answer)
    }

    /// `None`: the signer has no such key.
    fn with_key<T>(
        &self,
        key: KeyId,
        of: Protocol,
        read: impl FnOnce(&KeyRecord, Option<&ChainRecord>, &mut WitnessedKey) -> T,
    ) -> Option<T> {
        self.shared.state.read(|applied| {
            let is_its =
                |record: &&KeyRecord| record.is_registered(&self.signer) && record.chain.protocol() == of;
            let record = applied.state.key(key).filter(is_its)?;
            let logged = applied.state.trail().and_then(|trail| trail.chains.get(&key));
            Some(read(record, logged, self.shared.health.witnesses.lock().entry(key).or_default()))
        })
    }

    /// Returns whether the key had no finding.
    fn add_finding(&self, key: KeyId, record: &KeyRecord, text: String, version: u64) -> bool {
        let (mut keys, now) = (self.shared.health.witnesses.lock(), Instant::now());
        let witnessed = keys.entry(key).or_default();
        let is_new = witnessed.finding(record, now).is_none();
        witnessed.add_finding(record, text, version, now);
        is_new
    }

    /// The command for the audit trail.
    fn entry(&self, key: KeyId, seen: Witnessed) -> Command {
        self.command(key, Action::Witness { signer: self.signer.clone(), seen })
    }

    fn freeze(&self, key: KeyId, record: &KeyRecord, what: &str) -> Command {
        let reason = Reason::lossy(&format!("{REASON_PREFIX}{what}"));
        self.command(key, Action::Freeze { expected_version: record.version, reason, note: None })
    }

    fn command(&self, key: KeyId, action: Action) -> Command {
        Command { cluster: self.shared.local.cluster, key, action }
    }

    /// After an error, the signer reports again. A refusal is final, so it is logged here.
    async fn propose(&self, commands: impl IntoIterator<Item = Command>) -> Result<(), Status> {
        let commands: Vec<Command> = commands.into_iter().collect();
        let acts: Vec<_> =
            commands.iter().map(|it| (it.key, matches!(it.action, Action::Freeze { .. }))).collect();

        let mut result = Ok(());
        for ((key, is_freeze), verdict) in
            acts.into_iter().zip(self.shared.proposer.propose_each(commands).await)
        {
            match verdict {
                Ok(Verdict::Denied(denial)) => {
                    let act = if is_freeze { "freeze" } else { "audit record" };
                    tracing::warn!(%key, witness = %self.signer, "{act} of a witness refused: {denial}");
                }
                Ok(_) => {}
                Err(error) => result = Err(no_verdict(error)),
            }
        }
        result
    }
}

fn is_jail(standing: Option<Standing>) -> bool {
    matches!(standing, Some(Standing::Jailed | Standing::Tombstoned))
}

fn blocks_of(report: &v1::ChainReport) -> Vec<Block> {
    let mut blocks: Vec<Block> = report.blocks.iter().filter_map(block_from_wire).collect();
    // A block need not have a standing of its own. Then that of the report decides.
    if is_jail(standing_from_wire(report.standing)) {
        let outside = blocks.iter_mut().rev().take_while(|block| block.outcome <= Outcome::Jailed);
        outside.for_each(|block| block.outcome = Outcome::Jailed);
    }
    blocks
}

fn response(report: &v1::ChainReport, record: &KeyRecord) -> CopyResponse {
    match (report.freeze, report.uses_default) {
        (true, _) => CopyResponse::Freeze,
        (false, true) if record.freezes_by_default => CopyResponse::Freeze,
        (false, true) => CopyResponse::AlarmByDefault,
        (false, false) => CopyResponse::Alarm,
    }
}

fn view(signer: &SignerId, report: &v1::ChainReport, record: &KeyRecord) -> ChainView {
    let blind = report.blind.as_deref().or(report.blind_by_default.as_deref());
    let is_needed = report.blind.is_some() || record.freezes_by_default;
    ChainView {
        at: Instant::now(),
        is_unwatched: report.freeze && report.blind_by_default.is_some(),
        downtime: report.downtime.map(|v1::Downtime { window, allowed, missed }| Downtime {
            window,
            allowed,
            missed,
        }),
        nodes: report
            .nodes
            .iter()
            .take(NODES_MAX)
            .map(|node| watched_node_from_wire(signer.as_str(), node))
            .collect(),
        height: report.height,
        standing: standing_from_wire(report.standing),
        waiting: report.waiting.as_deref().map(one_line),
        blind: blind.filter(|_| is_needed).map(one_line),
        response: blind.is_none().then(|| response(report, record)),
    }
}
