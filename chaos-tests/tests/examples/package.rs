//! The Debian package has the definitions of the API, and each page that a message or a packed file names or links to.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::process::run_to_end;
use interlock_testkit::program::interlock;
use interlock_testkit::software::has_or_skip;

use crate::workspace;

fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

/// The files of `docs/` that these files name, without that folder.
fn named_pages(files: impl Iterator<Item = PathBuf>) -> BTreeSet<String> {
    let is_path = |c: char| c.is_ascii_alphanumeric() || "_/.-".contains(c);
    let mut pages = BTreeSet::new();
    for file in files {
        let text = String::from_utf8_lossy(&fs::read(file).unwrap()).into_owned();
        let words = text.split(|c| !is_path(c)).map(|word| word.trim_end_matches('.'));
        let named = words.filter_map(|word| Some(word.split_once("docs/")?.1));
        pages.extend(named.filter(|page| workspace().join("docs").join(page).is_file()).map(str::to_owned));
    }
    pages
}

/// The links of a page that lead to no file.
fn dead_links(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    let paths = targets.filter(|target| !target.is_empty() && !target.contains("://"));
    let dead = paths.filter(|path| !page.with_file_name(path).exists());
    dead.map(|path| format!("{}: {path}", page.display())).collect()
}

#[test]
#[ignore = "needs dpkg-deb"]
fn the_package_has_the_api_and_each_page_that_a_message_names() {
    if !has_or_skip(&["dpkg-deb", "readelf"]) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let scratch = directory.path();
    // To compress the real programs takes minutes. `cargo xtask packages` does that.
    for program in ["interlock", "interlock-signer", "interlock-chaos"] {
        fs::copy("/bin/true", scratch.join(program)).unwrap();
    }
    let architecture = run_to_end(Command::new("dpkg").arg("--print-architecture")).unwrap();
    let mut build = Command::new(workspace().join("deploy/debian/build"));
    build.arg(scratch.join("interlock")).arg(scratch.join("out")).arg(architecture.trim()).arg(interlock());
    run_to_end(build.env("INTERLOCK_BOOK", scratch.join("no-book"))).unwrap();
    let tree = scratch.join("tree");
    run_to_end(Command::new("dpkg-deb").arg("--extract").args(files_below(&scratch.join("out"))).arg(&tree))
        .unwrap();

    let sources = ["crates", "chaos-tests/chaos/src", "chaos-tests/bench/src", "deploy/prometheus"];
    let sources = sources.iter().flat_map(|folder| files_below(&workspace().join(folder)));
    let pages = named_pages(sources.chain(files_below(&tree)));
    assert!(pages.contains("chaos.md"), "the search misses the help of `chaos run`: {pages:?}");
    let api = files_below(&workspace().join("proto"));
    let api = api.iter().filter(|file| file.extension().is_some_and(|extension| extension == "proto"));
    let api = api.map(|file| file.strip_prefix(workspace()).unwrap().display().to_string());
    let packed = tree.join("usr/share/doc/interlock");
    let monitoring = ["deploy/prometheus/alerts.yml", "deploy/grafana/interlock.json"].map(str::to_owned);
    let missing: Vec<String> =
        pages.into_iter().chain(api).chain(monitoring).filter(|file| !packed.join(file).is_file()).collect();
    assert!(missing.is_empty(), "not in the package: {missing:?}");

    let pages = files_below(&packed).into_iter().filter(|file| file.extension() == Some("md".as_ref()));
    let dead: Vec<String> = pages.flat_map(|page| dead_links(&page)).collect();
    assert!(dead.is_empty(), "links that lead out of the package: {dead:#?}");
}
