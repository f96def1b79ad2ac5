//! The timeline of a run. It shows the faults at the top, then the leaders. Then it shows, for each key, the holders of
//! its lease, and when the key signed or did not sign.
//!
//! All positions are relative to the width, so the timeline fits a phone and a large screen.

use crate::report::bins::over_time;
use crate::report::escape::{escape, moment, span};
use crate::{Duties, KeyOutcome, Outcome};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Slices of time in which signatures are counted.
const SLICES: usize = 240;
/// Height of the picture of signatures, pixels.
const STRIP_HEIGHT: u64 = 34;
/// Height of one row of faults, pixels.
const ROW_HEIGHT: usize = 19;
/// Colours that the style has for signers and for kinds of faults.
const SIGNER_COLOURS: usize = 4;
const FAULT_COLOURS: usize = 8;
/// A bar narrower than this, in hundredths of a per cent, carries no text.
const TEXT_FROM: u64 = 350;

/// Places times on the width of the picture.
#[derive(Clone, Copy)]
struct Scale {
    end_ms: u64,
}

impl Scale {
    /// Hundredths of a per cent of the width.
    fn part(self, at_ms: u64) -> u64 {
        at_ms.min(self.end_ms) * 10_000 / self.end_ms.max(1)
    }

    fn left(self, at_ms: u64) -> String {
        hundredths(self.part(at_ms))
    }

    fn width(self, from_ms: u64, to_ms: u64) -> (u64, String) {
        let width = self.part(to_ms).saturating_sub(self.part(from_ms));
        (width, hundredths(width))
    }
}

fn hundredths(part: u64) -> String {
    format!("{}.{:02}%", part / 100, part % 100)
}

/// Names with their colours, in order of appearance.
struct Colours {
    names: Vec<String>,
    letter: char,
    count: usize,
}

impl Colours {
    fn new<'a>(names: impl Iterator<Item = &'a str>, letter: char, count: usize) -> Self {
        let mut known: Vec<String> = Vec::new();
        for name in names {
            if !known.iter().any(|other| other == name) {
                known.push(name.to_owned());
            }
        }
        Self { names: known, letter, count }
    }

    fn class(&self, name: &str) -> String {
        let index = self.names.iter().position(|other| other == name).unwrap_or(0);
        format!("{}{}", self.letter, index % self.count)
    }

    fn legend(&self, html: &mut String) {
        for name in &self.names {
            let (class, name) = (self.class(name), escape(name));
            let _infallible = write!(html, "<span><i class=\"chip {class}\"></i>{name}</span>");
        }
    }
}

pub(crate) fn timeline(outcome: &Outcome) -> String {
    let scale = Scale { end_ms: outcome.ended_ms };
    let healed = format!("<i class=\"healed\" style=\"left:{}\"></i>", scale.left(outcome.healed_ms));
    let mut signers: Vec<&str> = outcome
        .keys
        .iter()
        .flat_map(|key| key.leases.iter().map(|lease| lease.signer.as_str()))
        .chain(outcome.keys.iter().flat_map(|key| key.signatures.iter().map(|point| point.signer.as_str())))
        .collect();
    signers.sort_unstable();
    let signers = Colours::new(signers.into_iter(), 's', SIGNER_COLOURS);
    let kinds = Colours::new(outcome.faults.iter().map(|fault| fault.kind.as_str()), 'f', FAULT_COLOURS);
    let mut html = String::from("<section><h2>Timeline</h2><div class=\"legend\">");
    signers.legend(&mut html);
    html.push_str("<span><i class=\"chip silent\"></i>no signature</span><span><i class=\"chip heal\"></i>faults ended</span></div>");
    axis(outcome.ended_ms, scale, &mut html);
    faults(outcome, scale, &kinds, &healed, &mut html);
    leaders(outcome, scale, &healed, &mut html);
    for key in &outcome.keys {
        if key.duties.is_none() {
            leases(key, scale, &signers, &healed, &mut html);
        }
        strip(key, scale, &signers, &healed, &mut html);
    }
    axis(outcome.ended_ms, scale, &mut html);
    html.push_str("</section>\n");
    html
}

fn lane(label: &str, class: &str, height: usize, content: &str, html: &mut String) {
    let _infallible = writeln!(
        html,
        "<div class=\"lane {class}\"><div class=\"label\">{label}</div><div class=\"track\" \
         style=\"height:{height}px\">{content}</div></div>"
    );
}

fn axis(end_ms: u64, scale: Scale, html: &mut String) {
    const STEPS_S: [u64; 12] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1_800, 3_600];
    let step_ms =
        STEPS_S.iter().map(|step| step * 1_000).find(|step| end_ms / step <= 10).unwrap_or(7_200_000);
    html.push_str("<div class=\"lane ticks\"><div class=\"label\"></div><div class=\"axis\">");
    let mut at_ms = 0;
    // The last tick keeps away from the edge, where it would be cut off.
    while scale.part(at_ms) <= 9_800 && at_ms <= end_ms {
        let (minutes, seconds) = (at_ms / 60_000, at_ms % 60_000 / 1_000);
        let left = scale.left(at_ms);
        let _infallible = write!(html, "<i style=\"left:{left}\">{minutes}:{seconds:02}</i>");
        at_ms += step_ms;
    }
    html.push_str("</div></div>\n");
}

/// Faults that overlap get separate rows.
fn faults(outcome: &Outcome, scale: Scale, kinds: &Colours, healed: &str, html: &mut String) {
    let mut row_ends: Vec<u64> = Vec::new();
    let mut content = String::new();
    for fault in &outcome.faults {
        let Some(from_ms) = fault.from_ms else { continue };
        let to_ms = fault.to_ms.unwrap_or(outcome.healed_ms).max(from_ms);
        let (width, width_text) = scale.width(from_ms, to_ms);
        // At least as wide as the narrowest bar that is drawn.
        let end = scale.part(from_ms) + width.max(60);
        let row = row_ends.iter().position(|row_end| *row_end <= scale.part(from_ms));
        let row = row.unwrap_or_else(|| {
            row_ends.push(0);
            row_ends.len() - 1
        });
        row_ends[row] = end;
        let (thin, text) = if width < 120 {
            (" thin", String::new())
        } else if width < TEXT_FROM * 2 {
            ("", fault.number.to_string())
        } else {
            ("", format!("{} {}", fault.number, fault.kind))
        };
        let title = format!("{}: {} ({} to {})", fault.number, fault.what, moment(from_ms), moment(to_ms));
        let _infallible = write!(
            content,
            "<div class=\"bar {}{thin}\" style=\"left:{};width:{width_text};top:{}px\" title=\"{}\">{}</div>",
            kinds.class(&fault.kind),
            scale.left(from_ms),
            row * ROW_HEIGHT + 1,
            escape(&title),
            escape(&text)
        );
    }
    let height = row_ends.len().max(1) * ROW_HEIGHT;
    lane("faults", "", height, &format!("{content}{healed}"), html);
}

fn leaders(outcome: &Outcome, scale: Scale, healed: &str, html: &mut String) {
    let nodes = Colours::new(["0", "1", "2", "3", "4", "5", "6", "7"].into_iter(), 'f', FAULT_COLOURS);
    let mut content = String::new();
    for leader in &outcome.leaders {
        let (width, width_text) = scale.width(leader.from_ms, leader.to_ms);
        let text = if width < TEXT_FROM { String::new() } else { format!("node {}", leader.node) };
        let thin = if width < TEXT_FROM { " thin" } else { "" };
        let class = nodes.class(&(leader.node % FAULT_COLOURS as u64).to_string());
        let _infallible = write!(
            content,
            "<div class=\"bar {class}{thin}\" style=\"left:{};width:{width_text};top:1px\" title=\"node {} is the leader from {} to \
                {}\">{text}</div>",
            scale.left(leader.from_ms),
            leader.node,
            moment(leader.from_ms),
            moment(leader.to_ms)
        );
    }
    lane("guard leader", "", 18, &format!("{content}{healed}"), html);
}

fn leases(key: &KeyOutcome, scale: Scale, signers: &Colours, healed: &str, html: &mut String) {
    let mut content = String::new();
    for lease in &key.leases {
        let (width, width_text) = scale.width(lease.from_ms, lease.to_ms);
        let (thin, text) =
            if width < TEXT_FROM { (" thin", String::new()) } else { ("", escape(&lease.signer)) };
        let title = format!(
            "lease {} of {}: {} from {} to {}",
            lease.number,
            key.name,
            lease.holder,
            moment(lease.from_ms),
            moment(lease.to_ms)
        );
        let _infallible = write!(
            content,
            "<div class=\"bar {}{thin}\" style=\"left:{};width:{width_text};top:1px\" title=\"{}\">{text}</div>",
            signers.class(&lease.signer),
            scale.left(lease.from_ms),
            escape(&title)
        );
    }
    let label = format!("<b>{}</b> <small>lease</small>", escape(&key.name));
    lane(&label, "key-lane", 18, &format!("{content}{healed}"), html);
}

/// How often each signer signed with the key, and when none did.
fn strip(key: &KeyOutcome, scale: Scale, signers: &Colours, healed: &str, html: &mut String) {
    let mut by_signer: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for point in &key.signatures {
        by_signer.entry(&point.signer).or_default().push(point.at_ms);
    }
    let counts: Vec<(String, Vec<u64>)> = by_signer
        .into_iter()
        .map(|(signer, at)| (signers.class(signer), over_time(at.into_iter(), scale.end_ms, SLICES)))
        .collect();
    let most = (0..SLICES).map(|slice| sum(&counts, slice)).max().unwrap_or(0).max(1);
    let mut svg = format!(
        "<svg viewBox=\"0 0 {SLICES} {STRIP_HEIGHT}\" height=\"{STRIP_HEIGHT}\" preserveAspectRatio=\"none\" \
         role=\"img\" aria-label=\"signatures over time\">"
    );
    for slice in 0..SLICES {
        let mut top = STRIP_HEIGHT * 10;
        for (class, counts) in &counts {
            let count = counts[slice];
            if count == 0 {
                continue;
            }
            let height = (count * STRIP_HEIGHT * 10 / most).max(12);
            top = top.saturating_sub(height);
            let _infallible = write!(
                svg,
                "<rect class=\"{class}\" x=\"{slice}\" y=\"{}.{}\" width=\"1\" height=\"{}.{}\"/>",
                top / 10,
                top % 10,
                height / 10,
                height % 10
            );
        }
    }
    svg.push_str("</svg>");
    for gap in &key.gaps {
        let (_, width) = scale.width(gap.from_ms, gap.to_ms);
        let title = format!("no signature for {}", span(gap.to_ms.saturating_sub(gap.from_ms)));
        let left = scale.left(gap.from_ms);
        let _infallible =
            write!(svg, "<i class=\"gap\" style=\"left:{left};width:{width}\" title=\"{title}\"></i>");
    }
    let longest = key.gaps.iter().map(|gap| gap.to_ms.saturating_sub(gap.from_ms)).max();
    let longest = longest.map_or_else(String::new, |ms| format!(", longest gap {}", span(ms)));
    let (label, class) = match key.duties {
        // This key has no lane with leases above, which would show its name.
        Some(Duties { due, missed }) => {
            let name = escape(&key.name);
            (format!("<b>{name}</b> <small>{missed} of {due} duties missed</small>"), "key-lane")
        }
        None => (format!("<small>{} signatures{longest}</small>", key.signatures.len()), ""),
    };
    lane(&label, class, STRIP_HEIGHT as usize, &format!("{svg}{healed}"), html);
}

fn sum(counts: &[(String, Vec<u64>)], slice: usize) -> u64 {
    counts.iter().map(|(_, counts)| counts[slice]).sum()
}
