//! `cargo xtask book`: the manual as HTML with a search. It needs no server and no internet.
//!
//! `docs/README.md` gives the parts and the order. Any other page stands below the list of its folder,
//! or below the page that leads to it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::packages::{is_there, run_command};
use crate::tidy::linked_files;
use crate::{Outcome, cargo, workspace_root};

const MDBOOK_VERSION: &str = "0.5.2";
const INDEX: &str = "docs/README.md";
const FRONT: [&str; 2] = ["README.md", INDEX];

struct Contents {
    /// The text of `SUMMARY.md`.
    summary: String,
    /// The pages, and all files that they link to.
    files: BTreeSet<String>,
}

/// Returns the directory with `index.html`.
pub(crate) fn build() -> Outcome<PathBuf> {
    let root = workspace_root();
    let book = root.join("target/book");
    if book.exists() {
        fs::remove_dir_all(&book)?;
    }

    let Contents { summary, files } = contents(&root)?;
    for file in files.iter().filter(|file| root.join(file).is_file()) {
        let copy = book.join("src").join(file);
        fs::create_dir_all(copy.parent().unwrap_or(&book))?;
        fs::copy(root.join(file), copy)?;
    }
    fs::write(book.join("src/SUMMARY.md"), summary)?;
    fs::copy(root.join("docs/book.toml"), book.join("book.toml"))?;

    run_command(Command::new(mdbook(&root)?).arg("build").arg(&book))?;
    Ok(book.join("html"))
}

fn mdbook(root: &Path) -> Outcome<PathBuf> {
    if is_there("mdbook") {
        return Ok("mdbook".into());
    }
    let tools = root.join("target/tools/mdbook");
    eprintln!("installing mdBook in {}", tools.display());
    let options =
        ["--locked", "--debug", "--no-default-features", "--features", "search", "--version", MDBOOK_VERSION];
    run_command(cargo().args(["install", "mdbook"]).args(options).arg("--root").arg(&tools))?;
    Ok(tools.join("bin/mdbook"))
}

fn contents(root: &Path) -> Outcome<Contents> {
    let read = |page: &str| fs::read_to_string(root.join(page)).map_err(|error| format!("{page}: {error}"));
    let index = read(INDEX)?;
    let chapters = linked_files(INDEX, &index);
    let mut files: BTreeSet<String> = chapters.iter().cloned().chain(FRONT.map(str::to_owned)).collect();

    let mut below: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut pending: Vec<_> = chapters.iter().map(|page| (page.clone(), page.clone())).collect();
    let mut next = 0;
    while let Some((page, chapter)) = pending.get(next).cloned() {
        next += 1;
        for file in linked_files(&page, &read(&page)?) {
            if files.insert(file.clone()) && file.ends_with(".md") {
                let own_list = Path::new(&file).with_file_name("README.md").display().to_string();
                let chapter = if chapters.contains(&own_list) { own_list } else { chapter.clone() };
                below.entry(chapter.clone()).or_default().insert(file.clone());
                pending.push((file, chapter));
            }
        }
    }
    files.extend(linked_files(FRONT[0], &read(FRONT[0])?));

    let link = |page: &str| -> Outcome<String> {
        let text = read(page)?;
        Ok(format!("[{}]({page})\n", text.lines().next().unwrap_or_default().trim_start_matches("# ")))
    };
    let mut summary = format!("# Summary\n\n{}{}", link(FRONT[0])?, link(INDEX)?);
    for line in index.lines() {
        summary.extend(line.strip_prefix("## ").map(|part| format!("\n# {part}\n\n")));
        for chapter in linked_files(INDEX, line) {
            summary += &format!("- {}", link(&chapter)?);
            for page in below.remove(&chapter).unwrap_or_default() {
                summary += &format!("  - {}", link(&page)?);
            }
        }
    }
    Ok(Contents { summary, files })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_that_a_link_leads_to_is_in_the_book_once() {
        let Contents { summary, files } = contents(&workspace_root()).unwrap();
        for page in files.iter().filter(|file| file.ends_with(".md")) {
            assert_eq!(summary.matches(&format!("]({page})")).count(), 1, "{page}");
        }
        assert!(files.contains("docs/errors/IL-0046.md"));
    }

    /// Only files are copied into the book.
    #[test]
    fn no_link_leads_to_a_folder() {
        let root = workspace_root();
        let Contents { files, .. } = contents(&root).unwrap();
        let folders: Vec<_> = files.iter().filter(|file| root.join(file).is_dir()).collect();
        assert!(folders.is_empty(), "link to a file in each of {folders:?}");
    }
}
