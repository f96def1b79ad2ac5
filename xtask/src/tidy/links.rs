//! Checks links between Markdown files: the file and the heading must exist. It also checks paths of pages in other
//! files, because the program prints them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Problem, SourceFile};

/// Checks every link. `exists` returns whether a path relative to the workspace exists.
pub(super) fn check(files: &[SourceFile], exists: impl Fn(&str) -> bool) -> Vec<Problem> {
    let pages: BTreeMap<&str, BTreeSet<String>> = files
        .iter()
        .filter(|file| file.path.ends_with(".md"))
        .map(|file| (file.path.as_str(), anchors(&file.text)))
        .collect();
    let mut problems = Vec::new();
    for file in files {
        if pages.contains_key(file.path.as_str()) {
            for (line, link) in links(&file.text) {
                let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
                let target = if path.is_empty() { file.path.clone() } else { beside(&file.path, path) };
                let has_anchor =
                    || pages.get(target.as_str()).is_some_and(|anchors| anchors.contains(anchor));
                if !exists(&target) {
                    problems.push(Problem::new(&file.path, line, format!("{link}: there is no {target}")));
                } else if !anchor.is_empty() && !has_anchor() {
                    let message = format!("{link}: {target} has no such heading");
                    problems.push(Problem::new(&file.path, line, message));
                }
            }
        }
        for (line, page) in mentions(&file.text) {
            if !exists(page) {
                problems.push(Problem::new(&file.path, line, format!("there is no {page}")));
            }
        }
    }
    problems
}

/// The other files that this text of a page links to, relative to the workspace.
pub(crate) fn linked_files(page: &str, text: &str) -> Vec<String> {
    let paths = links(text).into_iter().filter_map(|(_, link)| link.split('#').next());
    paths.filter(|path| !path.is_empty()).map(|path| beside(page, path)).collect()
}

/// The path of a link, relative to the workspace.
fn beside(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            ".." => drop(parts.pop()),
            "" | "." => {}
            _ => parts.push(part),
        }
    }
    parts.join("/")
}

/// The lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_block = false;
    text.lines().enumerate().filter_map(move |(index, line)| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        (!in_block && !is_fence).then_some((index + 1, line))
    })
}

/// Links to other files and to headings. Links with a scheme are skipped.
fn links(text: &str) -> Vec<(usize, &str)> {
    let mut links = Vec::new();
    for (line, text) in prose(text) {
        // A code span is not a link, but the text of a link may be one.
        let mut is_code = false;
        for part in text.split('`') {
            if !is_code {
                let targets = part.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
                links.extend(
                    targets.map(|(target, _)| (line, target)).filter(|(_, target)| !target.contains(':')),
                );
            }
            is_code = !is_code;
        }
    }
    links
}

/// The anchors that GitHub creates for the headings of a page.
fn anchors(text: &str) -> BTreeSet<String> {
    let (mut anchors, mut times) = (BTreeSet::new(), BTreeMap::<String, u32>::new());
    for (_, line) in prose(text) {
        let title = line.trim_start_matches('#');
        if title.len() == line.len() || !title.starts_with(' ') {
            continue;
        }
        let kept = title.trim().chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        let anchor: String = kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>().to_lowercase();
        let time = times.entry(anchor.clone()).or_default();
        anchors.insert(if *time == 0 { anchor } else { format!("{anchor}-{time}") });
        *time += 1;
    }
    anchors
}

/// The pages that a file mentions with their path in the workspace.
fn mentions(text: &str) -> Vec<(usize, &str)> {
    let is_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '/' | '.' | '-');
    let words = text.lines().enumerate().flat_map(|(index, line)| {
        line.split(|c| !is_path(c)).map(move |word| (index + 1, word.trim_end_matches('.')))
    });
    words.filter(|(_, word)| word.starts_with("docs/") && word.ends_with(".md")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<String> {
        let file = |path: &str, text: &str| SourceFile { path: path.to_owned(), text: text.to_owned() };
        let files = [file("a/one.md", text), file("two.md", "# Two `x`: a, b\n\n## Same\n\n## Same\n")];
        let exists = |path: &str| path == "LICENSE" || files.iter().any(|file| file.path == path);
        check(&files, exists).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn links_that_lead_somewhere_pass() {
        let text = "# One\n[a](../two.md#two-x-a-b) [`b`](../two.md#same-1) [c](#one) [d](../../LICENSE)\n";
        assert_eq!(found(text), [""; 0]);
        assert_eq!(found("[a](https://example.org/x.md) `[b](gone.md)`\n```\n[c](gone.md)\n```\n"), [""; 0]);
    }

    #[test]
    fn each_broken_link_is_flagged() {
        assert_eq!(found("\n[a](two.md)\n"), ["a/one.md:2: two.md: there is no a/two.md"]);
        assert_eq!(found("[a](../two.md#three)\n").len(), 1);
        assert_eq!(found("[`a`](#gone)\n").len(), 1);
        // Split into two parts, so that this file does not mention that page.
        let gone = concat!("docs", "/gone.md");
        assert_eq!(found(&format!("See {gone}.\n")), [format!("a/one.md:1: there is no {gone}")]);
    }
}
