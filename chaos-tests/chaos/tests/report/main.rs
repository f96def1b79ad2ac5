//! Reports of invented runs: complete, hostile, empty. The page and the JUnit file must be valid XML, need no other
//! file, and show what they get.

#![allow(clippy::unwrap_used, reason = "a test ends where its set-up fails")]

mod support;

use interlock_chaos::Outcome;
use interlock_chaos::report::{junit, page, write};
use roxmltree::{Document, ParsingOptions};
use support::{bad, empty, ethereum_key, good, hostile};

fn read(text: &str) -> Document<'_> {
    Document::parse_with_options(text, ParsingOptions { allow_dtd: true, ..ParsingOptions::default() })
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn every_page_is_whole_and_asks_nobody_for_anything() {
    for outcome in [good(), bad(), hostile(), empty()] {
        let html = page(&outcome);
        let document = read(&html);
        let forbidden =
            ["script", "link", "img", "iframe", "object", "embed", "base", "form", "audio", "video"];
        for node in document.descendants().filter(roxmltree::Node::is_element) {
            let name = node.tag_name().name();
            assert!(!forbidden.contains(&name), "{name}");
            for attribute in node.attributes() {
                let reaches_out = ["src", "href", "action", "srcset", "data"].contains(&attribute.name());
                assert!(!reaches_out && !attribute.name().starts_with("on"), "{name} {}", attribute.name());
            }
        }
        let style = document.descendants().find(|node| node.has_tag_name("style")).unwrap();
        let style = style.text().unwrap();
        assert!(!style.contains("url(") && !style.contains("@import"), "the style reaches out");
    }
}

#[test]
fn hostile_texts_are_shown_and_change_nothing() {
    let (html, plain) = (page(&hostile()), page(&bad()));
    let count = |html: &str| read(html).descendants().filter(roxmltree::Node::is_element).count();
    let shown = read(&html)
        .descendants()
        .filter(|node| node.is_text() && node.text().unwrap().contains("<script"))
        .count();
    assert!(shown > 20, "{shown}");
    // All hostile names are equal, so the legends have fewer entries. No text adds an element.
    assert!(count(&html) <= count(&plain), "{} elements, {} without", count(&html), count(&plain));
    assert!(!html.contains('\u{1b}') && !html.contains('\u{202e}'));
    let xml = junit(&hostile());
    assert!(
        read(&xml)
            .descendants()
            .any(|node| node.attribute("name").is_some_and(|name| name.contains("<script")))
    );
}

#[test]
fn the_page_shows_what_it_is_given() {
    let html = page(&good());
    for part in [
        "SAFE AND LIVE",
        "everything",
        "seed 20261124",
        "kill -9 of signer alpha",
        "R11 NoConflict",
        "Not tested here",
    ] {
        assert!(html.contains(part), "{part}");
    }
    assert!(!html.contains("<h2>Problems</h2>"));
    let document = read(&html);
    let of_class = |class: &str| {
        let has = |node: &roxmltree::Node<'_, '_>| {
            node.attribute("class").is_some_and(|classes| classes.split(' ').any(|other| other == class))
        };
        document.descendants().filter(has).count()
    };
    // Eight faults struck, three leaders were seen, two keys have four leases each.
    assert_eq!(of_class("bar"), 8 + 3 + 2 * 4);
    assert_eq!(of_class("gap"), 2 * 2);
    // Each track has one line that shows the end of the faults.
    assert_eq!(of_class("healed"), of_class("track"));
    let html = page(&bad());
    for part in [
        "UNSAFE",
        "<h2>Problems</h2>",
        "tap of beta",
        "never",
        "Processes that stopped unexpectedly",
        "exit code 74",
    ] {
        assert!(html.contains(part), "{part}");
    }
}

#[test]
fn a_key_with_several_active_signers_has_duties_and_no_leases() {
    let plain = page(&good());
    let mut outcome = good();
    outcome.keys.push(ethereum_key());
    let html = page(&outcome);
    read(&html);
    for part in ["<td class=\"n\">7 of 600</td>", "7 of 600 duties missed", "missed duties", "eth-95a2"] {
        assert!(html.contains(part) && !plain.contains(part), "{part}");
    }
    assert_eq!(html.matches("<small>lease</small>").count(), plain.matches("<small>lease</small>").count());
}

#[test]
fn a_run_that_saw_nothing_has_a_page_without_numbers() {
    let html = page(&empty());
    assert!(html.contains("<b>none</b><span>median latency"), "{html}");
    assert!(!html.contains("NaN") && !html.contains("inf"));
}

#[test]
fn junit_says_which_promise_broke() {
    let good = junit(&good());
    let document = read(&good);
    let suite = document.descendants().find(|node| node.has_tag_name("testsuite")).unwrap();
    assert_eq!((suite.attribute("tests"), suite.attribute("failures")), (Some("5"), Some("0")));
    assert_eq!(document.descendants().filter(|node| node.has_tag_name("testcase")).count(), 5);
    assert_eq!(suite.attribute("timestamp"), Some("2026-11-24T12:40:54"));
    let bad = junit(&bad());
    let document = read(&bad);
    let failed: Vec<&str> = document
        .descendants()
        .filter(|node| node.has_tag_name("failure"))
        .map(|node| node.parent().unwrap().attribute("name").unwrap())
        .collect();
    assert_eq!(
        failed,
        [
            "nothing happened that must never happen",
            "key validator-2 signs again after healing",
            "enough happened, and all of it is on record",
        ]
    );
    let suite = document.descendants().find(|node| node.has_tag_name("testsuite")).unwrap();
    assert_eq!(suite.attribute("failures"), Some("3"));
}

/// The schema that build servers agree on: which elements, in which order, with which attributes.
#[test]
fn junit_keeps_to_the_common_schema() {
    for outcome in [good(), bad(), hostile(), empty()] {
        let xml = junit(&outcome);
        let document = read(&xml);
        assert!(document.root_element().has_tag_name("testsuites"));
        for node in document.descendants().filter(roxmltree::Node::is_element) {
            let attributes: Vec<&str> = node.attributes().map(|attribute| attribute.name()).collect();
            let children: Vec<&str> = node
                .children()
                .filter(roxmltree::Node::is_element)
                .map(|child| child.tag_name().name())
                .collect();
            let (needed, order): (&[&str], &[&str]) = match node.tag_name().name() {
                "testsuites" => (&[], &["testsuite"]),
                "testsuite" => (
                    &["name", "tests", "failures", "errors", "skipped", "time", "timestamp", "hostname"],
                    &["properties", "testcase"],
                ),
                "properties" => (&[], &["property"]),
                "property" => (&["name", "value"], &[]),
                "testcase" => (&["classname", "name", "time"], &["failure", "system-out"]),
                "failure" => (&["type", "message"], &[]),
                "system-out" => (&[], &[]),
                other => panic!("{other} is no element of the schema"),
            };
            assert_eq!(attributes, needed);
            let places: Vec<Option<usize>> =
                children.iter().map(|child| order.iter().position(|known| known == child)).collect();
            assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{children:?}");
        }
    }
}

#[test]
fn the_three_files_are_written_and_the_result_reads_back() {
    let directory = tempfile::tempdir().unwrap();
    write(directory.path(), &bad()).unwrap();
    let text = std::fs::read_to_string(directory.path().join("result.json")).unwrap();
    assert_eq!(serde_json::from_str::<Outcome>(&text).unwrap(), bad());
    assert_eq!(std::fs::read_to_string(directory.path().join("report.html")).unwrap(), page(&bad()));
    assert_eq!(std::fs::read_to_string(directory.path().join("junit.xml")).unwrap(), junit(&bad()));
    let error = write(&directory.path().join("nowhere"), &bad()).unwrap_err();
    assert!(error.to_string().contains("result.json"), "{error}");
}
