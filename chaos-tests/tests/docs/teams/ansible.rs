//! A team manages its hosts with `team.yml`, as `deploy/ansible/README.md` says.

use std::sync::PoisonError;

use super::site::Site;
use super::{Account, blocks, follow, holder, run_block, start_osmosis};

const PLAY: &str = "ANSIBLE_PIPELINING=1 ansible-playbook /ansible/team.yml -e keys_file=osmosis.toml";
const SECTION: &str = "Add a chain with a split key";
const PROCESS: &str = "systemctl show --property MainPID interlock-signer";

#[test]
#[ignore = "needs root, systemd-nspawn and Go"]
fn a_team_prepares_and_changes_its_hosts_with_the_playbook() {
    let _turn = crate::ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(site) = Site::start() else { return };
    follow(&site, "Prepare");
    run_block(&site, &blocks(SECTION)[0]);
    let refusal = |script: &str| site.try_run("osmosis", script).unwrap_err();

    let said = refusal(&format!("mv signer-osmosis-c.key away; {PLAY} --tags prepare"));
    assert!(said.contains("/signer-osmosis-c.key. Ask the owner"), "{said}");
    site.as_root("osmosis-a", "! test -e /etc/interlock");
    site.run("osmosis", &format!("mv away signer-osmosis-c.key; {PLAY} --tags prepare"));
    assert_eq!(site.as_root("osmosis-a", "cd /etc/interlock; ls *.key"), "signer-osmosis-a.key\n");

    let swap = "sed -e s/10.1.4.1/10.2.5.1/ -e t -e s/10.2.5.1/10.1.4.1/ osmosis.toml >swapped.toml";
    let said = refusal(&format!("{swap}; {PLAY} -e keys_file=swapped.toml"));
    assert!(said.contains("10.2.5.1 has another signer"), "{said}");

    let chain = start_osmosis(&site);
    chain.next_vote();
    follow(&site, SECTION);
    let mut account = Account::open(&chain);

    // Without its first line, the file is not that of the playbook.
    site.as_root("osmosis-c", "sed -i 1d /etc/interlock/signer.toml");
    let edit = "sed -i -e '/^host/a region = \"far\"' -e '/^threshold/a max_jump = 77' osmosis.toml";
    let before = site.as_root("osmosis-a", PROCESS);
    site.run("osmosis", &format!("{edit}; {PLAY}; interlock apply --check osmosis.toml"));
    assert_ne!(site.as_root("osmosis-a", PROCESS), before);
    site.as_root("osmosis-a", "grep far /etc/interlock/signer.toml");
    site.as_root("osmosis-c", "! grep far /etc/interlock/signer.toml");
    holder(&site, "osmosis");
    account.settle("restarting each signer", 0);

    let again = site.run("osmosis", PLAY);
    assert_eq!(again.matches(" changed=0 ").count(), 4, "{again}");
    account.close();
}
