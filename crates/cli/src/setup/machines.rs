//! Machines with a guard node and a signer each: one directory for all files of a machine, and the commands that
//! install it.

use crate::setup::args::{GuardArg, SignerArg};
use interlock_core::text::word;
use std::path::Path;

/// The guard node of a machine. The IDs follow the order of the machines.
pub(super) fn guards(machines: &[SignerArg]) -> Vec<GuardArg> {
    let guard =
        |(id, on): (u64, &SignerArg)| GuardArg { id, host: on.host().into(), region: on.region.clone() };
    (1..).zip(machines).map(guard).collect()
}

/// Name of the directory with all files of a machine.
pub(super) fn directory(machine: &SignerArg) -> String {
    format!("machine-{}", machine.name)
}

/// The commands that install the package, the files and the guard node on all machines. The signers follow when the
/// guard cluster knows their key, because only then they can be enrolled.
pub(super) fn installation(cluster: &Path, machines: &[SignerArg], operator: &str) -> String {
    let cluster = word(cluster.display());
    // `scp` needs brackets around an IPv6 address, and `ssh` accepts none.
    let plain = |host: &str| host.trim_matches(['[', ']']).to_owned();
    let each: Vec<String> =
        machines.iter().map(|machine| format!("{}={}", machine.name, plain(machine.host()))).collect();
    let has_ipv6 = machines.iter().any(|machine| machine.host().starts_with('['));
    let to = if has_ipv6 { "\"root@[${machine#*=}]\"" } else { "root@${machine#*=}" };
    format!(
        "for machine in {each}; do
    scp interlock.deb {to}:interlock.deb
    ssh root@${{machine#*=}} apt-get install -y ./interlock.deb
    scp -r {cluster}/machine-${{machine%=*}}/. {to}:/etc/interlock
    ssh root@${{machine#*=}} 'chown -R interlock: /etc/interlock &&
        runuser -u interlock -- interlock node format --config /etc/interlock/node.toml &&
        systemctl enable --now interlock-node'
done
interlock cluster status --wait 60 --config {cluster}/{operator}/operator.toml
",
        each = each.join(" "),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `chaos-tests/tests/docs` runs the commands of the page.
    #[test]
    fn the_page_shows_the_printed_loop() {
        let page = include_str!("../../../../docs/operating/three-machines.md");
        let machines = ["alpha=10.1.1.1,fra", "beta=10.2.2.1,ams", "gamma=10.3.3.1,par"];
        let machines = machines.map(|text| text.parse::<SignerArg>().unwrap());
        let text = installation(Path::new("cluster"), &machines, "operator-ops");
        let (commands, _) = text.split_once(" --config cluster/operator-ops").unwrap();
        assert!(page.contains(commands), "{commands}");
    }

    #[test]
    fn the_installation_has_the_values_of_the_cluster() {
        let machines = |texts: [&str; 2]| texts.map(|text| text.parse::<SignerArg>().unwrap());
        let text = installation(
            Path::new("my cluster"),
            &machines(["alpha=10.1.1.1,fra", "beta=b.test"]),
            "operator-ops",
        );
        for part in [
            "for machine in alpha=10.1.1.1 beta=b.test; do\n",
            "scp -r 'my cluster'/machine-${machine%=*}/. root@${machine#*=}:/etc/interlock\n",
            "--config 'my cluster'/operator-ops/operator.toml\n",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        let text = installation(Path::new("c"), &machines(["a=fd00::2", "b=10.1.1.1"]), "operator-ops");
        for part in ["in a=fd00::2 b=10.1.1.1;", "\"root@[${machine#*=}]\":interlock.deb"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
