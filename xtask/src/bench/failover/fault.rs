//! The faults, with their names in the report.

/// A fault in the running system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum Fault {
    /// SIGKILL for the signer that holds the lease.
    SignerKilled,
    /// SIGSTOP for this signer. Its connections stay open.
    SignerPaused,
    /// The signer's host silently loses its connections to all others.
    SignerCutOff,
    /// The validator node of this signer closes its sockets and stops listening.
    ValidatorNodeKilled,
    /// The signer is running, but every write to its disk fails.
    SignerDiskDead,
    /// SIGKILL for the leader.
    LeaderKilled,
    /// The leader's host silently loses its connections to all others.
    LeaderCutOff,
    /// SIGKILL for both at the same time.
    LeaderAndSignerKilled,
    /// `interlock failover KEY --to STANDBY`.
    PlannedFailover,
    /// Each round trip between the holder and a guard node takes 400 ms longer.
    SignerLinkSlow,
    /// Each sync of the holder takes 400 ms longer. Needs strace.
    SignerDiskSlow,
    /// Each round trip to the leader's region takes 400 ms longer. The holder may be there too.
    LeaderSiteSlow,
}

/// Which signer must sign to end the measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The standby's.
    Standby,
    /// Any signer, because the lease need not move.
    Anybody,
    /// Any signer, without the delay of the slow part.
    Undelayed,
}

impl Fault {
    pub(super) const ALL: [Self; 12] = [
        Self::SignerKilled,
        Self::SignerPaused,
        Self::SignerCutOff,
        Self::ValidatorNodeKilled,
        Self::SignerDiskDead,
        Self::LeaderKilled,
        Self::LeaderCutOff,
        Self::LeaderAndSignerKilled,
        Self::PlannedFailover,
        Self::SignerLinkSlow,
        Self::SignerDiskSlow,
        Self::LeaderSiteSlow,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::SignerKilled => "signer_killed",
            Self::SignerPaused => "signer_paused",
            Self::SignerCutOff => "signer_cut_off",
            Self::ValidatorNodeKilled => "validator_node_killed",
            Self::SignerDiskDead => "signer_disk_dead",
            Self::LeaderKilled => "leader_killed",
            Self::LeaderCutOff => "leader_cut_off",
            Self::LeaderAndSignerKilled => "leader_and_signer_killed",
            Self::PlannedFailover => "planned_failover",
            Self::SignerLinkSlow => "signer_link_slow",
            Self::SignerDiskSlow => "signer_disk_slow",
            Self::LeaderSiteSlow => "leader_site_slow",
        }
    }

    pub(super) fn awaited(self) -> Awaited {
        match self {
            Self::LeaderKilled | Self::LeaderCutOff => Awaited::Anybody,
            Self::LeaderSiteSlow => Awaited::Undelayed,
            _ => Awaited::Standby,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum as _;

    #[test]
    fn the_report_names_faults_as_the_options_do() {
        for fault in Fault::ALL {
            assert_eq!(Fault::from_str(fault.name(), false), Ok(fault));
        }
        assert_eq!(Fault::value_variants(), Fault::ALL);
    }
}
