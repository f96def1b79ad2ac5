//! Converts the pages for operators to HTML. A guard node serves them, so they need no internet.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

const FOLDERS: [&str; 5] =
    ["docs/guide", "docs/operating", "docs/operating/alerts", "docs/errors", "docs/spec"];

/// A slice with the path and the HTML of each page.
pub(super) fn source(root: &Path) -> io::Result<String> {
    let mut names = BTreeMap::new();
    for folder in FOLDERS {
        println!("cargo::rerun-if-changed={}", root.join(folder).display());
        for entry in root.join(folder).read_dir()? {
            let entry = entry?;
            if entry.path().extension().is_some_and(|extension| extension == "md") {
                names.insert(
                    entry.path().canonicalize()?,
                    format!("{folder}/{}", entry.file_name().display()),
                );
            }
        }
    }

    let mut source = "&[\n".to_owned();
    for (path, name) in &names {
        source += &format!("({name:?}, {:?}),\n", render(path, &names)?);
    }
    Ok(source + "]")
}

fn render(path: &Path, names: &BTreeMap<PathBuf, String>) -> io::Result<String> {
    let markdown = std::fs::read_to_string(path)?;
    let mut events = Parser::new_ext(&markdown, Options::ENABLE_TABLES).collect::<Vec<_>>().into_iter();
    let mut shown = Vec::new();
    let mut is_link_shown = true;
    let mut anchors: BTreeMap<String, u32> = BTreeMap::new();
    while let Some(mut event) = events.next() {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => {
                // If a heading repeats, GitHub numbers its anchors, and the links of the manual use these numbers.
                let name = anchor(events.as_slice());
                let earlier = anchors.entry(name.clone()).or_default();
                let numbered = if *earlier == 0 { name } else { format!("{name}-{earlier}") };
                *earlier += 1;
                *id = Some(numbered.into());
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                let target = link_target(path, dest_url, names);
                is_link_shown = target.is_some();
                let Some(target) = target else { continue };
                *dest_url = target.into();
            }
            Event::End(TagEnd::Link) if !is_link_shown => continue,
            Event::Start(Tag::Image { .. }) | Event::End(TagEnd::Image) => continue,
            _ => {}
        }
        shown.push(event);
    }

    let mut page = String::new();
    html::push_html(&mut page, shown.into_iter());
    Ok(page)
}

/// `None`: a guard node does not have that file.
fn link_target(page: &Path, link: &str, names: &BTreeMap<PathBuf, String>) -> Option<String> {
    if link.starts_with('#') || link.contains("://") {
        return Some(link.to_owned());
    }
    let (file, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
    let name = names.get(&page.parent()?.join(file).canonicalize().ok()?)?;
    Some(format!("/page/help/{name}{anchor}"))
}

/// The anchor of the heading whose text begins `events`, as GitHub makes it.
fn anchor(events: &[Event<'_>]) -> String {
    let mut text = String::new();
    for event in events {
        match event {
            Event::Text(part) | Event::Code(part) => text += part,
            Event::End(TagEnd::Heading(_)) => break,
            _ => {}
        }
    }
    text.retain(|character| character.is_alphanumeric() || " -_".contains(character));
    text.to_lowercase().replace(' ', "-")
}
