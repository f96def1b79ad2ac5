//! Installs Interlock: a guard node on each site, and a signer on each site that has a key or a share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::files::{Member, RAISE_RULES, key_sections, public_key_text};
use interlock_testkit::lab::Lab;
use interlock_testkit::process::{ProcessSpec, run_to_end};

use super::super::files::Files;
use super::plan::{Plan, Validator};
use super::product::{Installed, Product, peers};
use super::{SITES, trace};
use crate::Outcome;

pub(super) const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];

pub(super) fn signer_name(site: usize, group: u8) -> String {
    if group == 0 { SIGNERS[site].to_owned() } else { format!("{}-{group}", SIGNERS[site]) }
}

impl Installed {
    pub(super) fn start_interlock(
        &mut self,
        lab: &Lab,
        (program, home): (&Path, &Path),
        plan: Plan,
        validators: &[Validator],
    ) -> Outcome<()> {
        let member = |(id, site)| Ok(Member::on_host(id, lab.host(site)?.address()));
        let files = Files::create(program, home, (1..).zip(SITES).map(member).collect::<Outcome<_>>()?)?;
        let spec = |name: &str, role: &str, config: PathBuf| {
            let spec = match plan.is_traced {
                true => trace::traced(name, program, &files.log(name)),
                false => ProcessSpec::new(name, program, files.log(name)),
            };
            spec.argument(role).argument("start").argument("--config").argument(config)
        };
        self.manager = files.operator_config();
        for (site, config) in files.nodes(plan.rtt())?.into_iter().enumerate() {
            if plan.is_leader_fixed {
                let text = std::fs::read_to_string(&config)?;
                std::fs::write(&config, format!("leader_follows_lease = false\n{text}"))?;
            }
            self.start(lab, site, spec(&format!("guard-{}", site + 1), "node", config))?;
        }
        self.manage_until_done(lab, &RAISE_RULES)?;
        let mut keys = BTreeMap::<_, String>::new();
        for validator in validators {
            for (site, section) in self.add_key(lab, &files, validator)? {
                *keys.entry((site, validator.group)).or_default() += &section;
            }
        }
        for ((site, group), keys) in keys {
            let name = signer_name(site, group);
            let config =
                files.signer_beside(Some(site as u64 + 1), &name, &(self.cosigners(lab, site)? + &keys))?;
            let mut enroll = Command::new(program);
            enroll.args(["signer", "enroll", "--config"]).arg(&config);
            lab.host(SITES[site])?.within(|| run_to_end(&mut enroll))??;
            self.start(lab, site, spec(&name, "signer", config))?;
        }
        Ok(())
    }

    fn is_split(&self) -> bool {
        matches!(self.product, Product::InterlockSplit(_))
    }

    /// Returns the sites of its signers, each with the sections for its configuration.
    fn add_key(&self, lab: &Lab, files: &Files, validator: &Validator) -> Outcome<Vec<(usize, String)>> {
        let Validator { name, key, chain, .. } = validator;
        let sites = || (0..SITES.len()).filter(|site| self.is_split() || validator.node_at(*site).is_some());
        let signers: Vec<String> = sites().map(|site| signer_name(site, validator.group)).collect();
        let named: Vec<&str> = signers.iter().flat_map(|signer| ["--signer", signer]).collect();
        let whole = files.key_file(name, key)?;
        let shares = whole.with_file_name(format!("{name}-shares"));
        if self.is_split() {
            let mut split = Command::new(&files.program);
            split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(&whole);
            run_to_end(split.arg("--out").arg(&shares).args(&named))?;
        }
        let public_key = public_key_text(key);
        let add = ["key", "add", "--name", name, "--chain-id", chain.id(), "--public-key", &public_key];
        self.manage_until_done(lab, &[&add[..], &["--never-signed"], &named].concat())?;
        let section = |site: usize| {
            let share = shares.join(SIGNERS[site]).join("share.json");
            let place = match self.is_split() {
                true => format!("[key.store]\nkind = \"share\"\nfile = {share:?}\nthreshold = 2"),
                false => format!("key_file = {whole:?}"),
            };
            match validator.node_at(site) {
                Some(node) => key_sections((name, chain.id()), &place, (&format!("{name}-{site}"), &node)),
                None => format!("\n[[key]]\nname = {name:?}\nchain_id = {:?}\n{place}\n", chain.id()),
            }
        };
        Ok(sites().map(|site| (site, section(site))).collect())
    }

    /// The sections about cosigners for the signer of this site.
    fn cosigners(&self, lab: &Lab, site: usize) -> Outcome<String> {
        let section = |(other, address): (usize, String)| match other == site {
            true => format!("\n[listen]\ncosigners = {address:?}\n"),
            false => format!("\n[[cosigner]]\nname = {:?}\naddress = {address:?}\n", SIGNERS[other]),
        };
        Ok(peers(lab, 0)?.into_iter().enumerate().filter(|_| self.is_split()).map(section).collect())
    }
}
