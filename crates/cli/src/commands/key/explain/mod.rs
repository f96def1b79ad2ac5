//! `interlock key explain`: whether the leader would approve a request of a key now, and why.
//!
//! Rules do not belong here. This shows the leader's answer, and what an operator can do about it.

mod advice;
pub(crate) mod args;

use crate::base::error::CliError;
use crate::base::output;
use crate::operator::key_view::{KeyView, render_key};
use crate::operator::signing_history::protocol;
use crate::operator::{connect, read_key};
use advice::{advice, page};
use args::KeyExplainArgs;
use interlock_proto::{ConversionError, v1};
use interlock_report::AtView;
use serde::Serialize;

#[derive(Debug, Serialize)]
struct ExplainView {
    key: KeyView,
    key_name: String,
    key_id: String,
    /// The answer is valid for the state after this log entry.
    log_index: u64,
    rules: u32,
    /// The signer of the request; null: no signer has the lease, and the operator named none.
    signer: Option<String>,
    cases: Vec<CaseView>,
}

#[derive(Debug, Serialize)]
struct CaseView {
    position: String,
    /// The same, in a form for programs.
    at: AtView,
    asked: String,
    approved: bool,
    rule: u32,
    rule_name: String,
    /// Both values that disagree; null if it is approved.
    refusal: Option<String>,
    page: String,
    /// What to do; null if it is approved.
    advice: Option<&'static str>,
    /// The refusal that the record alone would cause, if another rule refuses first; null: the record would allow it.
    refusal_by_record: Option<String>,
}

pub(crate) async fn explain(args: &KeyExplainArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    // The protocol of the key determines which flags describe a position.
    let key = read_key(&client, &args.name).await?;
    let request = args.request(protocol(&key.protocol)?)?;
    let answer = client.explain_key(&request).await?;
    output::show(args.output, &ExplainView::read(&answer)?, render)
}

impl ExplainView {
    fn read(answer: &v1::ExplainKeyResponse) -> Result<Self, CliError> {
        let key = answer.key.as_ref().ok_or(ConversionError::Missing { field: "key" })?;
        let all = answer.automation.clone().and_then(|automation| automation.paused);
        let key = KeyView::read(key)?.with_automation_of_all(all);
        Ok(Self {
            key_name: key.name.clone(),
            key_id: key.key_id.clone(),
            key,
            log_index: answer.log_index,
            rules: answer.rules,
            signer: answer.signer.clone(),
            cases: answer.foreseen.iter().map(CaseView::read).collect::<Result<_, _>>()?,
        })
    }
}

impl CaseView {
    fn read(foreseen: &v1::Foreseen) -> Result<Self, CliError> {
        use v1::foreseen::Now;
        let position = interlock_proto::any_position_from_wire(foreseen.position.as_ref())?;
        let now = foreseen.now.as_ref().ok_or(ConversionError::Missing { field: "foreseen.now" })?;
        let (rule, rule_name, refusal) = match now {
            Now::Repeat(true) => (8, "Repeat".to_owned(), None),
            Now::Repeat(false) => (14, "Advance".to_owned(), None),
            Now::Denied(denied) => (denied.rule, denied.rule_name.clone(), Some(denied.message.clone())),
        };
        let by_record = foreseen.denied_by_record.as_ref().map(|denied| denied.message.clone());
        Ok(Self {
            position: position.to_string(),
            at: AtView::from(position),
            asked: foreseen.asked.clone(),
            approved: refusal.is_none(),
            page: page(rule, &rule_name),
            advice: refusal.is_some().then(|| advice(rule)),
            refusal_by_record: by_record.filter(|text| Some(text) != refusal.as_ref()),
            rule,
            rule_name,
            refusal,
        })
    }

    /// `outage` is the reason why the key cannot send requests at all.
    fn render(&self, text: &mut String, outage: Option<&str>) {
        let Self { position, asked, rule, rule_name, .. } = self;
        let mut line = |what: &str, value: &str| *text += &format!("  {what:<10}  {value}\n");
        let case = format!("{position}, {asked}:");
        match (&self.refusal, outage) {
            (None, None) => line(&case, &format!("approved, R{rule} {rule_name}")),
            (None, Some(outage)) => {
                let verdict = format!("the guard cluster would approve (R{rule} {rule_name})");
                line(&case, &format!("{verdict}, but the key cannot sign now"));
                line("  because", outage);
            }
            (Some(refusal), _) => {
                line(&case, "refused");
                line("  because", refusal);
                line("  to do", self.advice.unwrap_or_default());
                line("  see", &format!("interlock explain R{rule}"));
            }
        }
        if let Some(other) = &self.refusal_by_record {
            line("  and then", other);
        }
    }
}

fn render(view: &ExplainView) -> String {
    let mut text = render_key(&view.key);
    let who = match (&view.signer, &view.key.holder) {
        (Some(signer), Some(holder)) if signer == holder => format!("{signer} (holder)"),
        (Some(signer), _) => format!("{signer} (not the holder)"),
        (None, _) => "no signer holds the lease".to_owned(),
    };
    text += &format!("{:<12}  {who}\n", "asked by");
    text += &format!("{:<12}  log index {}, rule version {}\n\n", "as of", view.log_index, view.rules);
    let outage = view.key.cannot_sign().then(|| view.key.troubles_text());
    view.cases.iter().for_each(|case| case.render(&mut text, outage.as_deref()));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denied(rule: u32, message: &str) -> v1::Denied {
        v1::Denied { rule, rule_name: "HolderMatches".into(), message: message.into() }
    }

    fn foreseen(now: v1::foreseen::Now, by_record: Option<v1::Denied>) -> v1::Foreseen {
        let position = v1::position::Kind::EthereumBlock(v1::EthereumBlockPosition { slot: 3 });
        v1::Foreseen {
            position: Some(v1::Position { kind: Some(position) }),
            asked: "any payload".into(),
            now: Some(now),
            denied_by_record: by_record,
        }
    }

    #[test]
    fn what_the_record_would_refuse_too_is_said_once() {
        let now = v1::foreseen::Now::Denied(denied(4, "a"));
        let both = CaseView::read(&foreseen(now.clone(), Some(denied(11, "b")))).unwrap();
        assert_eq!((both.rule, both.refusal_by_record.as_deref()), (4, Some("b")));
        let same = CaseView::read(&foreseen(now, Some(denied(4, "a")))).unwrap();
        assert!(!same.approved && same.refusal_by_record.is_none());
        assert!(same.page.ends_with("#r4-holdermatches"));
    }

    #[test]
    fn an_answer_without_a_verdict_is_no_approval() {
        let mut empty = foreseen(v1::foreseen::Now::Repeat(false), None);
        empty.now = None;
        assert!(CaseView::read(&empty).is_err());
    }

    #[test]
    fn the_request_is_for_exactly_the_position_of_the_flags() {
        let asked = |name: &str, flags: &str| {
            let position = request(name, flags).ok()?.position;
            let position = interlock_proto::any_position_from_wire(position.as_ref()).unwrap();
            Some(serde_json::to_string(&AtView::from(position)).unwrap())
        };
        for (name, flags, expected) in [
            ("cometbft", "--height 7", Some(r#"{"height":7,"round":0,"step":"prevote"}"#)),
            (
                "cometbft",
                "--height 7 --round 2 --step precommit",
                Some(r#"{"height":7,"round":2,"step":"precommit"}"#),
            ),
            ("cometbft", "--height 7 --step proposal", Some(r#"{"height":7,"round":0,"step":"proposal"}"#)),
            (
                "tezos",
                "--level 7 --kind preattestation",
                Some(r#"{"kind":"preattestation","level":7,"round":0}"#),
            ),
            ("ethereum", "--slot 7", Some(r#"{"slot":7}"#)),
            ("ethereum", "--epochs 7/8", Some(r#"{"source_epoch":7,"target_epoch":8}"#)),
            ("ethereum", "--slot 7 --epochs 7/8", None),
            ("tezos", "--level 7", Some(r#"{"kind":"block","level":7,"round":0}"#)),
            (
                "tezos",
                "--level 7 --round 2 --kind attestation",
                Some(r#"{"kind":"attestation","level":7,"round":2}"#),
            ),
            ("generic", "--position 7/8", Some(r#"{"numbers":[7,8,0]}"#)),
            ("generic", "--position 1/2/3/4", None),
        ] {
            assert_eq!(asked(name, flags).as_deref(), expected, "{flags}");
        }
    }

    fn request(name: &str, flags: &str) -> Result<v1::ExplainKeyRequest, CliError> {
        use clap::Parser as _;
        let line = format!("interlock key explain val {flags}");
        let command = crate::program::args::Cli::try_parse_from(line.split(' ')).unwrap().command;
        let crate::program::args::Command::Key(crate::commands::key::args::KeyCommand::Explain(args)) =
            command
        else {
            panic!("another command")
        };
        args.request(protocol(name).unwrap())
    }

    #[test]
    fn no_flag_is_ignored() {
        use v1::explain_key_request::Vote;
        for (flags, own) in [
            ("--height 7", "cometbft"),
            ("--block nil", "cometbft"),
            ("--node n", "cometbft"),
            ("--slot 7", "ethereum"),
            ("--epochs 7/8", "ethereum"),
            ("--level 7", "tezos"),
            ("--position 1/2/3", "generic"),
            ("--round 1", ""),
            ("--step proposal", ""),
            ("--kind block", ""),
            ("--epochs 7", ""),
            ("--epochs 7/8/9", ""),
            ("--position 1/x", ""),
        ] {
            for name in ["cometbft", "ethereum", "tezos", "generic"] {
                assert_eq!(request(name, flags).is_ok(), name == own, "{name} {flags}");
            }
        }
        let (payload, block) = ("01".repeat(32), "02".repeat(32));
        let asked =
            request("cometbft", &format!("--signer beta --node n --payload 0x{payload} --block {block}"))
                .unwrap();
        assert_eq!((asked.signer.as_deref(), asked.node.as_deref()), (Some("beta"), Some("n")));
        assert_eq!((asked.payload, asked.vote), (Some(vec![1; 32]), Some(Vote::Block(vec![2; 32]))));
        assert!(matches!(request("cometbft", "--block nil").unwrap().vote, Some(Vote::Nil(_))));
        request("cometbft", &format!("--payload {payload}01")).unwrap_err();
    }

    #[test]
    fn an_approval_does_not_hide_that_the_key_cannot_sign() {
        let text = |signer: &str, severity: &str, repeat| {
            let holder = Some(v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] });
            let trouble = v1::KeyTrouble { kind: "k".into(), severity: severity.into(), text: "gone".into() };
            let key = v1::Key {
                key_id: vec![1; 32],
                lease: Some(v1::Lease { holder, epoch: 4 }),
                condition: Some(v1::KeyCondition { troubles: vec![trouble], activity: None }),
                ..v1::Key::default()
            };
            let answer = v1::ExplainKeyResponse {
                key: Some(key),
                signer: Some(signer.into()),
                foreseen: vec![foreseen(v1::foreseen::Now::Repeat(repeat), None)],
                ..v1::ExplainKeyResponse::default()
            };
            let view = ExplainView::read(&answer).unwrap();
            assert!(view.cases[0].approved && view.cases[0].advice.is_none());
            render(&view)
        };
        let well = text("alpha", "warning", true);
        assert!(well.contains("alpha (holder)") && well.contains("approved, R8 Repeat"), "{well}");
        let out = text("beta", "critical", false);
        for part in ["beta (not the holder)", "(R14 Advance), but the key cannot sign now", "because   gone"]
        {
            assert!(out.contains(part), "{part}: {out}");
        }
    }
}
