//! Reads the tables of `docs/json.md`, and compares an answer with them in both directions.
//!
//! An object must have exactly the fields of one of its documented forms. The page explains its notation under
//! "Answers". Text in parentheses is only for people, and "as `NAME`" stands for the fields of that row.

use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

pub(crate) static PAGE: LazyLock<Page> =
    LazyLock::new(|| Page::parse(include_str!("../../../../docs/json.md")));

pub(crate) struct Page {
    /// The text of each row of "Answers".
    commands: BTreeMap<&'static str, &'static str>,
    objects: BTreeMap<&'static str, &'static str>,
    /// The common field for each older one.
    older: BTreeMap<&'static str, &'static str>,
}

/// Places on the page: the name of a row, or the path of a field in it, such as `status: nodes: reachable`.
pub(crate) type Places = BTreeSet<String>;

type Form = Vec<Field>;

#[derive(Clone)]
struct Field {
    name: &'static str,
    place: String,
    is_optional: bool,
    /// `None`: it has no object. Without a form, its objects can have any fields.
    inside: Option<Vec<Form>>,
}

/// The cells of each row of the table in a section.
fn table(page: &'static str, heading: &str) -> Vec<Vec<&'static str>> {
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    rows.map(|row| row.split('|').skip(1).map(str::trim).collect()).collect()
}

fn quoted(cell: &'static str) -> impl Iterator<Item = &'static str> + Clone {
    cell.split('`').skip(1).step_by(2)
}

/// Removes the text up to the parenthesis that closes an opened one.
fn skip_remark(text: &mut &str) {
    let mut depth = 1;
    while depth > 0 {
        let (before, after) = text.split_once(')').expect("a parenthesis is not closed");
        depth += before.matches('(').count();
        depth -= 1;
        *text = after;
    }
}

impl Page {
    fn parse(page: &'static str) -> Self {
        let rows =
            |heading| table(page, heading).iter().map(|row| (row[0].trim_matches('`'), row[1])).collect();
        let mut older = BTreeMap::new();
        for row in table(page, "Common fields") {
            // One common field can have several older ones.
            older.extend(quoted(row[2]).zip(quoted(row[0]).cycle()));
        }
        Self { commands: rows("Answers"), objects: rows("Objects"), older }
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &'static str> {
        self.commands.keys().copied()
    }

    fn row(&self, name: &str) -> Vec<Form> {
        let text = self.commands.get(name).or_else(|| self.objects.get(name));
        let mut text = *text.unwrap_or_else(|| panic!("docs/json.md has no row {name}"));
        self.forms(&mut text, name)
    }

    /// Reads up to the end of the text, or to the brace that closes an opened one.
    fn forms(&self, text: &mut &'static str, place: &str) -> Vec<Form> {
        let mut done = Vec::new();
        // A row with several forms multiplies the form that refers to it.
        let mut open = vec![Form::new()];

        while let Some(at) = text.find(['`', '(', ';', '}']) {
            let (before, mark) = (&text[..at], text.as_bytes()[at]);
            *text = &text[at + 1..];
            match mark {
                b'(' => skip_remark(text),
                b';' => done.extend(std::mem::replace(&mut open, vec![Form::new()])),
                b'}' => break,
                _ => {
                    let (word, after) = text.split_once('`').unwrap();
                    *text = after;
                    if before == "as " || before.ends_with(" as ") {
                        let others = self.row(word);
                        let with_others = |form: &Form| -> Vec<Form> {
                            others.iter().map(|other| [&form[..], other].concat()).collect()
                        };
                        open = open.iter().flat_map(with_others).collect();
                    } else if !word.contains(['-', '.']) {
                        let field = self.field(word, text, place);
                        open.iter_mut().for_each(|form| form.push(field.clone()));
                    }
                }
            }
        }

        done.extend(open);
        done.retain(|form| !form.is_empty());
        done
    }

    fn field(&self, name: &'static str, text: &mut &'static str, parent: &str) -> Field {
        let place = format!("{parent}: {name}");
        let is_optional = text.starts_with('?');
        let inside = text.trim_start_matches('?').strip_prefix(" {").map(|rest| {
            *text = rest;
            self.forms(text, &place)
        });
        Field { name, place, is_optional, inside }
    }

    /// Each row of a command, and each field.
    pub(crate) fn places(&self) -> Places {
        let mut places: Places = self.commands().map(str::to_owned).collect();
        let rows = self.commands.keys().chain(self.objects.keys());
        let mut fields: Vec<Field> = rows.flat_map(|name| self.row(name)).flatten().collect();
        while let Some(field) = fields.pop() {
            places.insert(field.place);
            fields.extend(field.inside.into_iter().flatten().flatten());
        }
        places
    }

    /// Returns the places that this answer to a command line has shown.
    pub(crate) fn compare(&self, line: &str, answer: &Value) -> Result<Places, String> {
        let line = line.replace("interlock-signer ", "signer ") + " ";
        let is_of_line = |row: &&str| match row.split_once(" --") {
            Some((command, option)) => line.starts_with(command) && line.contains(&format!(" --{option} ")),
            None => line.starts_with(&format!("{row} ")),
        };
        let row = self.commands().filter(is_of_line).max_by_key(|row| row.len()).ok_or("no row")?;

        let mut shown = self.compare_value(&self.row(row), answer)?;
        shown.insert(row.to_owned());
        Ok(shown)
    }

    fn compare_value(&self, forms: &[Form], value: &Value) -> Result<Places, String> {
        match value {
            Value::Array(values) => {
                let mut shown = Places::new();
                for value in values {
                    shown.extend(self.compare_value(forms, value)?);
                }
                Ok(shown)
            }
            Value::Object(object) if !forms.is_empty() => {
                let mut differences = Vec::new();
                for form in forms {
                    match self.compare_object(form, object) {
                        Ok(shown) => return Ok(shown),
                        Err(difference) => differences.push(difference),
                    }
                }
                Err(differences.join(", or "))
            }
            _ => Ok(Places::new()),
        }
    }

    fn compare_object(&self, form: &Form, object: &Map<String, Value>) -> Result<Places, String> {
        let is_documented = |name: &str| form.iter().any(|field| field.name == name);
        for name in object.keys() {
            let common = self.older.get(name.as_str());
            if !is_documented(name) && !common.is_some_and(|common| is_documented(common)) {
                return Err(format!("`{name}` is not documented"));
            }
        }

        let mut shown = Places::new();
        for field in form {
            let value = match object.get(field.name) {
                Some(value) => value,
                None if field.is_optional => continue,
                None => return Err(format!("`{}` is not answered", field.place)),
            };
            let first = value.get(0).unwrap_or(value);
            match &field.inside {
                None if first.is_object() => return Err(format!("`{}` lacks its braces", field.place)),
                None => {}
                Some(_) if first.is_string() || first.is_number() || first.is_boolean() => {
                    return Err(format!("`{}` has no object", field.place));
                }
                Some(forms) => shown.extend(self.compare_value(forms, value)?),
            }
            shown.insert(field.place.clone());
        }
        Ok(shown)
    }
}

#[test]
fn an_answer_differs_from_its_row_in_either_direction() {
    let page = Page::parse(
        "\n## Common fields\n| `key_name` | a name | `key` |\
         \n## Answers\n| `show` | `key_name` (or `null`), `note`?, `marks` {as `mark`}; with `--all`, `count` |\
         \n## Objects\n| `mark` | `height`; `slot` |",
    );
    let compare = |answer| page.compare("show --output json", &answer);

    compare(json!({"key_name": "a", "key": "a", "marks": [{"height": 1}, {"slot": 2}]})).unwrap();
    compare(json!({"count": 1})).unwrap();
    for (answer, difference) in [
        (json!({"key_name": "a", "marks": [], "new": 1}), "`new` is not documented"),
        (json!({"key_name": "a", "marks": [{"height": 1, "round": 0}]}), "`round` is not documented"),
        (json!({"count": 1, "key": "a"}), "`key` is not documented"),
        (json!({"key_name": "a"}), "`show: marks` is not answered"),
        (json!({"key_name": "a", "marks": [{}]}), "`mark: slot` is not answered"),
        (json!({"key_name": "a", "marks": ["1"]}), "`show: marks` has no object"),
        (json!({"count": {"all": 1}}), "`show: count` lacks its braces"),
    ] {
        let error = compare(answer).unwrap_err();
        assert!(error.contains(difference), "{error}");
    }
}
