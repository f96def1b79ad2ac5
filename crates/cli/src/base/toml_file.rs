//! Changes a TOML file of an operator. Its comments, its order and its style stay wherever no value changes. Pure.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::str::FromStr;
use toml::{Table, Value};
use toml_edit::{ArrayOfTables, DocumentMut, Item, TableLike};

/// The values of a file, to read and to change. `Display` writes the changes into the text that they came from.
#[derive(Debug, Clone)]
pub(crate) struct TomlFile {
    text: String,
    values: Table,
}

impl FromStr for TomlFile {
    type Err = toml::de::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self { text: text.to_owned(), values: text.parse()? })
    }
}

impl Deref for TomlFile {
    type Target = Table;

    fn deref(&self) -> &Table {
        &self.values
    }
}

impl DerefMut for TomlFile {
    fn deref_mut(&mut self) -> &mut Table {
        &mut self.values
    }
}

impl fmt::Display for TomlFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // If the subsections of a list stand between other sections, a new entry can land in the wrong place. Then
        // the values count more than the comments.
        match self.edited().filter(|text| text.parse().as_ref() == Ok(&self.values)) {
            Some(text) => f.write_str(&text),
            None => self.values.fmt(f),
        }
    }
}

impl TomlFile {
    fn edited(&self) -> Option<String> {
        let old: Table = self.text.parse().ok()?;
        if old == self.values {
            return Some(self.text.clone());
        }

        let mut document: DocumentMut = self.text.replace("\r\n", "\n").parse().ok()?;
        let fresh: DocumentMut = self.values.to_string().parse().ok()?;
        edit_table(document.as_table_mut(), &old, &self.values, fresh.as_table());
        let text = document.to_string();
        Some(if self.text.contains("\r\n") { text.replace('\n', "\r\n") } else { text })
    }
}

/// `written` has the values of `old`, and gets those of `new`. `fresh` is `new` as a file without a past has it.
fn edit_table(written: &mut dyn TableLike, old: &Table, new: &Table, fresh: &dyn TableLike) {
    for name in old.keys().filter(|name| !new.contains_key(*name)) {
        written.remove(name);
    }

    for (name, fresh) in fresh.iter() {
        match (written.get_mut(name), old.get(name), new.get(name)) {
            (Some(item), Some(old), Some(new)) => edit_item(item, old, new, fresh),
            _ => drop(written.insert(name, unplaced(fresh.clone()))),
        }
    }
}

fn edit_item(written: &mut Item, old: &Value, new: &Value, fresh: &Item) {
    if old == new {
        return;
    }
    if let (Value::Table(old), Value::Table(new)) = (old, new)
        && let Some((written, fresh)) = written.as_table_like_mut().zip(fresh.as_table_like())
    {
        return edit_table(written, old, new, fresh);
    }
    if let (Value::Array(old), Value::Array(new)) = (old, new)
        && let Some((written, fresh)) = written.as_array_of_tables_mut().zip(fresh.as_array_of_tables())
    {
        return edit_sections(written, old, new, fresh);
    }

    let mut replacement = unplaced(fresh.clone());
    if let Item::Value(before) = written {
        replacement.make_value();
        if let Item::Value(value) = &mut replacement {
            *value.decor_mut() = before.decor().clone();
        }
    }
    *written = replacement;
}

/// A section `[[name]]` keeps its comments if the new list has one with its `id` or its `name`.
fn edit_sections(written: &mut ArrayOfTables, old: &[Value], new: &[Value], fresh: &ArrayOfTables) {
    let is_same =
        |one: &Value, other: &Value| ["id", "name"].iter().all(|field| one.get(field) == other.get(field));
    let mut unused: Vec<_> = std::mem::take(written).into_iter().zip(old).collect();

    for (new, fresh) in new.iter().zip(fresh) {
        let fresh = Item::Table(fresh.clone());
        let section = match unused.iter().position(|(_, old)| is_same(old, new)) {
            Some(index) => {
                // The text keeps the order of its sections. So a section before this one cannot follow it.
                let (section, old) = unused.remove(index);
                unused.drain(..index);
                let mut section = Item::Table(section);
                edit_item(&mut section, old, new, &fresh);
                section
            }
            None => unplaced(fresh),
        };
        written.extend(section.into_table());
    }
}

/// A section without a position is written after the one before it.
fn unplaced(mut item: Item) -> Item {
    let sections: Vec<&mut toml_edit::Table> = match &mut item {
        Item::Table(section) => vec![section],
        Item::ArrayOfTables(sections) => sections.iter_mut().collect(),
        Item::None | Item::Value(_) => Vec::new(),
    };
    for section in sections {
        section.set_position(None);
        section.decor_mut().clear();
        for (_, inner) in section.iter_mut() {
            *inner = unplaced(std::mem::take(inner));
        }
    }
    item
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::{select, subsequence};

    /// Each comment names the setting that it belongs to.
    const PARTS: [&str; 8] = [
        "zone = 'a'   # zone",
        "# tls\ntls = { ca = 'ca.pem', cert = 'old.pem' }",
        "timing.slow_ms = 1_000 # timing",
        "cosigner = [{ name = 'b', address = 'b:1' }] # cosigner",
        "# listen\n[listen]\npeers = 'a:1'\nhttp = 'a:2'",
        "# guard 1\n[[guard]]\nid = 1\naddress = 'a:1'",
        "# guard 2\n[[guard]]\nid = 2\naddress = 'b:1'",
        "# key\n[[key]]\nname = 'k'\n[[key.node]]\naddress = 'n:1'",
    ];
    const CHANGES: [&str; 8] = [
        "zone = 'b'",
        "added = 5",
        "tls = { ca = 'ca.pem', cert = 'new.pem', more = { a = 1 } }",
        "timing = { slow_ms = 2, fast_ms = 1 }",
        "cosigner = [{ name = 'b', address = 'c:1' }, { name = 'd' }]",
        "listen = { peers = 'b:1' }",
        "guard = [{ id = 1, address = 'z:1' }, { id = 4 }, { id = 2, address = 'b:1' }, { id = 5 }]",
        "key = [{ name = 'k', node = [{ address = 'n:2' }, { address = 'n:3' }] }, { name = 'l', store = { a = 1 } }]",
    ];

    proptest! {
        #[test]
        fn a_file_gets_its_new_values_and_keeps_its_comments_in_order(
            parts in subsequence(PARTS.to_vec(), 0..=PARTS.len()),
            changes in subsequence(CHANGES.to_vec(), 0..=CHANGES.len()),
            removed in select(vec!["nothing", "zone", "listen", "guard"]),
            line_end in select(vec!["\n", "\r\n"]),
        ) {
            let text = (parts.join("\n") + "\n").replace('\n', line_end);
            let mut file: TomlFile = text.parse().unwrap();
            prop_assert_eq!(&file.to_string(), &text);

            file.extend(changes.join("\n").parse::<Table>().unwrap());
            file.remove(removed);
            let written = file.to_string();
            prop_assert_eq!(&written.parse::<Table>().unwrap(), &*file);

            let comments = |text: &str| -> Vec<String> {
                text.split('\n').filter_map(|line| Some(line.split_once("# ")?.1.to_owned())).collect()
            };
            let mut expected = comments(&text);
            expected.retain(|comment| !comment.starts_with(removed));
            prop_assert_eq!(comments(&written), expected, "{}", written);
        }
    }

    #[test]
    fn the_values_are_right_also_if_the_sections_cannot_keep_their_places() {
        let text = "[[key]]\nname = 'a'\n[[key.node]]\nid = 1\n[key.witness]\n[[key.node]]\nid = 2\n";
        let mut file: TomlFile = text.parse().unwrap();
        file["key"].as_array_mut().unwrap().push(toml::toml! { name = "b" }.into());
        assert_eq!(file.to_string().parse::<Table>().unwrap(), *file);
    }
}
