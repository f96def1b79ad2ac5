//! The order of the folders in the largest crates. A folder imports only folders of earlier layers, so that a
//! reader can start with the first layer.
//!
//! Tests may import anything. A file directly in `src` counts as a folder.

use std::collections::BTreeSet;

use super::{Problem, SourceFile, mask};

/// The folders of one crate, lowest layer first. Folders in one layer must not import each other.
struct Order {
    /// `src/` of a crate, or one folder in it.
    source: &'static str,
    layers: &'static [&'static [&'static str]],
}

const ORDERS: [Order; 5] = [
    Order {
        source: "crates/node/src/",
        layers: &[
            &["config"],
            &["common"],
            &["data", "sessions"],
            &["consensus"],
            &["placement"],
            &["alarms"],
            &["api"],
            &["web"],
            &["run"],
        ],
    },
    Order {
        source: "crates/signer/src/",
        layers: &[
            &["health"],
            &["config", "validator"],
            &["http_server", "sign"],
            &["adapter", "open"],
            &["enroll"],
            &["run"],
            &["ethereum"],
            &["doctor"],
        ],
    },
    Order {
        source: "crates/cli/src/",
        layers: &[&["base"], &["operator"], &["commands"], &["fleet"], &["program"]],
    },
    Order {
        source: "crates/cli/src/commands/",
        layers: &[
            &["announce", "audit", "events", "explain", "failover", "key", "key_file", "pki", "restore"],
            &["agent", "automation", "backup", "cluster", "drill", "node"],
            &["bench_args", "chaos_args", "config_check", "demo", "doctor", "plan", "status"],
        ],
    },
    Order {
        source: "crates/cli/src/fleet/",
        layers: &[&["script"], &["certificates", "setup"], &["key_task"], &["apply"]],
    },
];

/// This page shows the same order.
const PAGE: &str = "ARCHITECTURE.md";

pub(super) fn check(files: &[SourceFile]) -> Vec<Problem> {
    let page = files.iter().find(|file| file.path == PAGE).map_or("", |file| file.text.as_str());
    ORDERS.iter().flat_map(|order| order.check(files).into_iter().chain(order.check_page(page))).collect()
}

impl Order {
    fn layer(&self, folder: &str) -> Option<usize> {
        self.layers.iter().position(|layer| layer.contains(&folder))
    }

    /// The start of each Rust path to one of these folders.
    fn module(&self) -> String {
        let inside = self.source.rsplit("src/").next().unwrap_or_default();
        format!("crate::{}", inside.replace('/', "::"))
    }

    fn check(&self, files: &[SourceFile]) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut found = BTreeSet::new();
        for file in files {
            let Some(path) = file.path.strip_prefix(self.source).filter(|path| is_in_folder(path)) else {
                continue;
            };
            let folder = path.split(['/', '.']).next().unwrap_or_default();
            let Some(layer) = self.layer(folder) else {
                let message = format!("folder {folder} has no layer; add it in xtask/src/tidy/folders.rs");
                problems.push(Problem::new(&file.path, 1, message));
                continue;
            };
            found.insert(folder);
            for (line, import) in imports(&self.module(), path, &file.text) {
                let is_lower = self.layer(&import).is_some_and(|other| other < layer);
                if !is_lower && import != folder {
                    let message = format!("{folder} may not import {import}: {}", self.allowed(layer));
                    problems.push(Problem::new(&file.path, line, message));
                }
            }
        }
        let listed = self.layers.iter().copied().flatten().filter(|folder| !found.contains(*folder));
        problems.extend(listed.map(|folder| {
            Problem::new(self.source, 1, format!("folder {folder} has a layer, but does not exist"))
        }));
        problems
    }

    fn allowed(&self, layer: usize) -> String {
        let lower = self.layers[..layer].concat().join(", ");
        format!("a folder imports only lower layers, here [{lower}]; move the item down or its user up")
    }

    /// The page has a table row for each layer, in the same order.
    fn check_page(&self, page: &str) -> Option<Problem> {
        let mut rest = page;
        for layer in self.layers {
            let row = format!("\n| `{}` | ", layer.join("`, `"));
            let Some((_, after)) = rest.split_once(&row) else {
                let message =
                    format!("the folders of {} need this row, in order: {}", self.source, row.trim());
                return Some(Problem::new(PAGE, 1, message));
            };
            rest = after;
        }
        None
    }
}

/// The root of the folders and the programs are above all folders.
fn is_in_folder(path: &str) -> bool {
    is_product(path) && !["mod.rs", "main.rs"].contains(&path) && !path.starts_with("bin/")
}

/// Whether a file, with its path relative to `src`, is neither the root of its crate nor a test.
pub(super) fn is_product(path: &str) -> bool {
    let is_test = |part: &str| part == "testing" || part.starts_with("test") || part.ends_with("_tests");
    path != "lib.rs" && !path.split(['/', '.']).any(is_test)
}

/// The folders that a file imports, with the line numbers. `path` is relative to the directory of `module`.
fn imports(module: &str, path: &str, text: &str) -> Vec<(usize, String)> {
    let masked = mask(text);
    let product = masked.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    let mut found = Vec::new();
    for root in [module.to_owned(), "super::".repeat(depth)] {
        for (at, _) in product.match_indices(&root) {
            let is_longer = product[..at].ends_with(|before: char| before.is_alphanumeric() || before == ':');
            if !is_longer {
                let line = product[..at].lines().count().max(1);
                let names = first_names(&product[at + root.len()..]);
                found.extend(names.into_iter().map(|name| (line, name)).filter(|(_, name)| name != "super"));
            }
        }
    }
    found
}

/// The first name of a path, or of each path in braces. `a::b` gives `a`, and `{a::{b, c}, d}` gives `a` and `d`.
fn first_names(path: &str) -> Vec<String> {
    let name = |text: &str| text.trim().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let Some(list) = path.strip_prefix('{') else { return vec![name(path)] };
    let (mut names, mut depth, mut start) = (Vec::new(), 0, 0);
    for (at, character) in list.char_indices() {
        match character {
            '{' => depth += 1,
            ',' | '}' if depth == 0 => {
                names.push(name(&list[start..at]));
                start = at + 1;
                if character == '}' {
                    break;
                }
            }
            '}' => depth -= 1,
            _ => {}
        }
    }
    names.retain(|name: &String| !name.is_empty());
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: Order = Order { source: "src/", layers: &[&["low", "other"], &["high"]] };

    /// The problems of a file with this text, next to correct files in every folder.
    fn found(path: &str, text: &str) -> Vec<String> {
        let file = |path: &str, text: &str| SourceFile { path: path.to_owned(), text: text.to_owned() };
        let sound = [file("src/low/a.rs", ""), file("src/other.rs", ""), file("src/high/mod.rs", "")];
        let files: Vec<SourceFile> = sound.into_iter().chain([file(path, text)]).collect();
        ORDER.check(&files).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn an_upward_import_is_flagged_with_its_line_and_the_rule() {
        let found = found("src/low/b.rs", "//! x\n\nuse crate::high::Item;\n");
        let expected = "src/low/b.rs:3: low may not import high: a folder imports only lower layers";
        assert!(found.len() == 1 && found[0].starts_with(expected), "{found:?}");
    }

    #[test]
    fn every_way_to_name_a_folder_is_seen() {
        for (path, text) in [
            ("src/low/b.rs", "use crate::{low::{c, d}, high::e};"),
            ("src/low/b.rs", "fn f() { crate::high::g() }"),
            ("src/low/b.rs", "use super::super::high::g;"),
            ("src/low/mod.rs", "use super::high::g;"),
            ("src/low.rs", "use crate::other::g;"),
            ("src/low.rs", "use crate::ItemOfTheRoot;"),
            ("src/new.rs", "//! x"),
        ] {
            assert_eq!(found(path, text).len(), 1, "{path}: {text}");
        }
    }

    #[test]
    fn downward_imports_comments_and_tests_pass() {
        for (path, text) in [
            ("src/high/b.rs", "use crate::high::c;\nuse crate::{low::d, other};\nuse super::e;"),
            ("src/low/b.rs", "// crate::high\nconst A: &str = \"crate::high\";\npub(crate) use super::c;"),
            ("src/low/b.rs", "#[cfg(test)]\nmod tests {\n    use crate::high::c;\n}"),
            ("src/low/b_tests.rs", "use crate::high::c;"),
            ("src/lib.rs", "use crate::high::c;"),
        ] {
            assert_eq!(found(path, text), [""; 0], "{path}: {text}");
        }
    }

    #[test]
    fn the_folders_of_a_folder_have_their_own_order() {
        let order = Order { source: "src/inner/", ..ORDER };
        let found = |text: &str| {
            let files = ["low.rs", "other.rs", "high.rs", "mod.rs"]
                .map(|name| SourceFile { path: format!("src/inner/{name}"), text: text.to_owned() });
            order.check(&files).len()
        };
        assert_eq!(
            ["use crate::inner::high::a;", "use super::high::a;", "use crate::high::a;"].map(found),
            [2, 2, 0]
        );
    }

    #[test]
    fn the_page_shows_the_layers_in_order() {
        let rows = ["| `low`, `other` | a |", "| `high` | b |"];
        assert_eq!(ORDER.check_page(&format!("x\n{}\n{}\n", rows[0], rows[1])), None);
        assert!(ORDER.check_page(&format!("x\n{}\n{}\n", rows[1], rows[0])).is_some());
    }
}
