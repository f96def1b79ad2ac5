//! Tells the guard cluster the public half of this share, and derives the description of the split from those of all
//! signers. The description only names wrong shares. Signing never depends on it, because it can be outdated.

use super::give::SplitKey;
use interlock_client::GuardClient;
use interlock_core::{Digest, HeldShare, KeyId};
use interlock_proto::{share_from_wire, v1};
use interlock_shares::{Description, PublicShare};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause while the description has the shares of all signers.
const ASK_EVERY: Duration = Duration::from_secs(15);
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// What the statements of the signers show about a split key.
#[derive(Debug)]
pub struct KnownSplit {
    /// The lowest one that a signer states.
    pub threshold: u16,
    /// `None`: too few shares fit together.
    pub description: Option<Description>,
    /// The signers whose shares are in the description.
    pub fitting: Vec<String>,
    pub others: Vec<String>,
}

impl KnownSplit {
    /// `None`: no signer says that it has a share.
    pub fn of(key: &v1::Key) -> Option<Self> {
        let stated = key.shares.iter().filter_map(|wire| Some((&wire.signer, share_from_wire(wire).ok()?)));
        let half = |share: HeldShare| PublicShare::parse(share.id, &share.public_half.0);
        let halves: Vec<_> = stated.clone().filter_map(|(_, share)| half(share)).collect();
        let public_key = key.public_key.as_slice().try_into().ok()?;
        // A signer that states a wrong threshold must not hide the description.
        let mut thresholds: Vec<u16> = stated.clone().map(|(_, share)| share.threshold).collect();
        thresholds.sort_unstable();
        let derive =
            |threshold: &u16| Some((*threshold, Description::derive(public_key, *threshold, &halves)?));
        let (threshold, description) = thresholds.iter().find_map(derive).unzip();
        let threshold = threshold.or(thresholds.first().copied())?;
        let mut split = Self { threshold, description, fitting: Vec::new(), others: Vec::new() };
        for (signer, share) in stated {
            let fits =
                split.description.as_ref().zip(half(share)).is_some_and(|(all, half)| all.contains(&half));
            if fits { &mut split.fitting } else { &mut split.others }.push(signer.clone());
        }
        Some(split)
    }
}

/// Runs until its task is aborted. For a whole key, it says once that this signer has no share.
pub async fn keep_describing(guard: GuardClient, key: KeyId, split: Option<Arc<SplitKey>>) {
    let own = split.as_ref().map(|split| {
        let half = split.share.public_share();
        HeldShare { threshold: split.threshold, id: half.id(), public_half: Digest(half.to_bytes()) }
    });
    let mut was_wrong = false;
    loop {
        let mut pause = ASK_AGAIN;
        match (guard.set_share(key, own, Instant::now() + CALL_TIMEOUT).await, &split) {
            (Err(_), _) => {}
            (Ok(_), None) => return,
            (Ok(record), Some(split)) => {
                let known = record.as_ref().and_then(KnownSplit::of);
                let is_complete = |known: &KnownSplit| {
                    Some(known.fitting.len()) == record.as_ref().map(|it| it.signers.len())
                };
                if known.as_ref().is_none_or(is_complete) {
                    pause = ASK_EVERY;
                }
                was_wrong = split.describe(known, was_wrong);
            }
        }
        sleep(pause).await;
    }
}

impl SplitKey {
    /// Returns whether the own share does not fit to those of enough other signers.
    fn describe(&self, known: Option<KnownSplit>, was_wrong: bool) -> bool {
        let known = known.and_then(|known| Some((known.description?, known.fitting.join(", "))));
        let is_wrong = known.as_ref().is_some_and(|(all, _)| !all.contains(&self.share.public_share()));
        if let (Some((all, signers)), Ok(link)) = (&known, self.link())
            && is_wrong
            && !was_wrong
        {
            tracing::error!(key = %link.name, split = %all.fingerprint(), signers, "own share does not fit to the shares of these signers");
        }
        self.description.send_replace(known.filter(|_| !is_wrong).map(|(all, _)| all));
        is_wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::share_to_wire;
    use interlock_shares::{Share, split};
    use rand_core::OsRng;

    #[test]
    fn an_old_share_is_named_whatever_threshold_its_signer_states_and_it_judges_no_part() {
        let [new, old] = [(); 2].map(|()| split(&[7; 32], 2, 3, &mut OsRng).unwrap());
        let state = |signer, share: &Share, threshold| {
            let (id, public_half) = (share.signer(), Digest(share.public().to_bytes()));
            share_to_wire(signer, HeldShare { threshold, id, public_half })
        };
        for threshold in [2, 3, 9] {
            let shares = vec![state("a", &new[0], 2), state("b", &new[1], 2), state("c", &old[2], threshold)];
            let key = v1::Key { public_key: new[0].public_key().to_vec(), shares, ..v1::Key::default() };
            let known = KnownSplit::of(&key).unwrap();
            assert_eq!(
                (known.threshold, known.fitting.concat(), known.others.concat()),
                (2, "ab".into(), "c".into())
            );
            for (share, is_wrong) in [(&new[2], false), (&old[2], true)] {
                let own = SplitKey::new(Share::parse(&share.to_text()).unwrap(), 2);
                assert_eq!(own.describe(KnownSplit::of(&key), false), is_wrong);
                assert_eq!(own.description.borrow().is_none(), is_wrong);
            }
        }
    }
}
