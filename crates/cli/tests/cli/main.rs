//! The program as its users see it: what it prints, where, and with which exit code.
//!
//! Golden files record what people read and programs parse. `INTERLOCK_REWRITE=1` rewrites them: commit the result only
//! if you understand every line of the difference.

#![allow(clippy::unwrap_used, reason = "a test ends where its set-up fails")]

mod announce;
mod apply;
mod audit;
mod audit_report;
mod automation;
mod backup;
mod backup_events;
mod bad_configuration;
mod bench;
mod chaos;
mod chaos_chain;
mod commits;
mod credentials;
mod demo;
mod doctor;
mod explain;
mod failover;
mod fails_alone;
mod flood;
mod formats;
mod guard;
mod help;
mod json;
mod json_form;
mod json_page;
mod key_verbs;
mod keys;
mod lifted;
mod logs;
mod long_reason;
mod lost_watermark;
mod machine_doctor;
mod many_chains;
mod members;
mod more_signers;
mod moving_keys;
mod node;
mod offline;
mod operator;
mod pki;
mod pki_changes;
mod programs;
mod recovery;
mod reload;
mod restore;
mod restore_beside;
mod restore_property;
mod restore_revocations;
mod restore_sources;
mod retire;
mod second_cluster;
mod secrets;
mod support;
mod teams;
mod text;
mod traces;
mod two_networks;
mod validator;
mod webhook;
