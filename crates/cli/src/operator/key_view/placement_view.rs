//! Where a key should sign, in the output. Programs depend on the JSON names, so they must not change.

use interlock_proto::v1;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct PlacementView {
    pub(super) primary: Option<String>,
    /// An operator has moved the lease away from the primary.
    primary_suspended: bool,
    /// The name that the patterns of teams match. Null: the key's own.
    team_name: Option<String>,
    /// Why the lease stays, or when it moves. Null: the key is shared, or this is a list of keys.
    plan: Option<String>,
    /// The ready standbys, the best one first, and then the others. Null: as for `plan`.
    ranking: Option<Vec<StandbyView>>,
}

#[derive(Debug, Serialize)]
struct StandbyView {
    signer: String,
    ready: bool,
    text: String,
}

impl From<v1::RankedStandby> for StandbyView {
    fn from(v1::RankedStandby { signer, ready, text }: v1::RankedStandby) -> Self {
        Self { signer, ready, text }
    }
}

impl PlacementView {
    pub(super) fn read(key: &v1::Key) -> Self {
        let mut view = Self {
            primary: key.primary.clone(),
            primary_suspended: key.primary_suspended,
            team_name: key.team_name.clone(),
            plan: None,
            ranking: None,
        };
        if let Some(placement) = key.placement.clone() {
            view.plan = Some(placement.decision);
            view.ranking = Some(placement.ranking.into_iter().map(StandbyView::from).collect());
        }
        view
    }

    pub(super) fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        if let Some(name) = &self.team_name {
            lines.push(("team of", name.clone()));
        }
        if let Some(primary) = &self.primary {
            let note =
                if self.primary_suspended { " (suspended: an operator moved the lease away)" } else { "" };
            lines.push(("primary", format!("{primary}{note}")));
        }
        if let Some(plan) = &self.plan {
            lines.push(("plan", plan.clone()));
        }

        for (rank, standby) in (1..).zip(self.ranking.iter().flatten()) {
            if standby.ready {
                lines.push(("standby", format!("{rank}. {}", standby.text)));
            } else {
                lines.push(("not ready", standby.text.clone()));
            }
        }
        lines
    }
}
