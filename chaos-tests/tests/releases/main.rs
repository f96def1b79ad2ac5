//! What each release has stored opens whole, and signs on.
//!
//! `archives/COMMIT.tar.xz` has the files that this release wrote. All its processes were killed while they signed.
//!
//! | Name | Content |
//! |---|---|
//! | `data-1`, `data-2` | two of three guard nodes, with keys of each kind that the release knew |
//! | `old.backup` | a backup of that cluster |
//! | `data-restored`, `restored.backup` | the cluster that the release restored from it, with open quarantines |
//! | `state-*`, `repinned` | the state directories of its signers |
//! | `val.json` | the key `val` of the test chain `chain-a` |
//!
//! `archives/COMMIT.txt` has the digests of these files, as 33866e9d computed them. Never change a file of a release.
//! `INTERLOCK_REWRITE_GOLDEN=1` writes the digests of a new archive.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod archive;
mod files;
mod old_problems;
mod signs_on;
mod site;

macro_rules! releases {
    ($($module:ident: $commit:literal,)*) => {$(
        mod $module {
            #[test]
            fn each_file_gives_the_same_digests() {
                crate::files::check($commit);
            }

            #[test]
            fn a_majority_of_its_nodes_and_its_signer_sign_on() {
                crate::signs_on::check($commit);
            }

            #[test]
            fn the_newest_rules_keep_its_quarantines_until_an_operator_ends_them() {
                crate::signs_on::check_restored($commit);
            }
        }
    )*};
}

releases! {
    rules_3: "44eeead",
    rules_5: "8439b41",
    rules_6: "3159e506",
    rules_7: "ad582400",
    rules_8: "58abdf82",
    rules_9: "33866e9d",
}
