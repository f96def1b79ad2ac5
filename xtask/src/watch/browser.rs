//! Tests the status page in a real headless browser: its content, wide and narrow, light and dark. The
//! scripts in `xtask/page` test how it behaves.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::wait::{Seen, wait_until};

use super::world::{DEADLINE, HOSTILE, World};
use super::{file, is_there};
use crate::Outcome;

/// Possible names of the browser's program.
const NAMES: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];
/// Virtual time that passes on the page.
const PAGE_TIME_MS: &str = "5000";
/// Name, width and height of a window, and whether it uses the dark theme.
const WINDOWS: [(&str, u32, u32, bool); 3] =
    [("light", 1280, 1500, false), ("dark", 1280, 1500, true), ("phone", 390, 2600, false)];

pub(super) fn find() -> Option<PathBuf> {
    NAMES.iter().find(|name| is_there(name)).map(PathBuf::from)
}

/// Opens the pages of the leader and of a follower, and checks their content.
pub(super) fn look(browser: &Path, directory: &Path, world: &mut World, keep: Option<&Path>) -> Outcome<()> {
    let leader = world.leader()?;
    for (id, address) in world.pages()? {
        let url = format!("http://{address}/");
        let leads = id == leader;
        wait_until("the page to show all", DEADLINE, || match dump(browser, directory, &url) {
            Ok(page) => match missing(&page, leads) {
                None => Seen::Done(()),
                Some(missing) => Seen::Pending(missing),
            },
            Err(error) => Seen::Hopeless(error.to_string()),
        })?;
        let Some(keep) = keep else { continue };
        std::fs::create_dir_all(keep)?;
        for (name, width, height, dark) in WINDOWS {
            let role = if leads { "leader".to_owned() } else { format!("follower-{id}") };
            let picture = keep.join(format!("{role}-{name}.png"));
            let picture = [
                format!("--screenshot={}", picture.display()),
                format!("--window-size={width},{height}"),
                format!("--blink-settings=preferredColorScheme={}", if dark { 0 } else { 1 }),
            ];
            run(browser, directory, &picture, &url)?;
        }
    }
    Ok(())
}

/// Uses the page of the leader with mouse and keyboard.
pub(super) fn operate(browser: &Path, world: &mut World, keep: Option<&Path>) -> Outcome<()> {
    let leader = world.leader()?;
    let (_, address) =
        world.pages()?.into_iter().find(|(id, _)| *id == leader).ok_or("the leader has no page")?;
    let mut command = Command::new("node");
    command.arg(file("xtask/page/test.js")).arg(browser).arg(format!("http://{address}")).args(keep);
    if !command.status()?.success() {
        return Err("a test of the status page failed: see above".into());
    }
    Ok(())
}

/// Opens a monthly report at several widths.
pub(super) fn read_report(browser: &Path, report: &Path) -> Outcome<()> {
    if !Command::new("node").arg(file("xtask/page/report.js")).args([browser, report]).status()?.success() {
        return Err("a test of the report failed: see above".into());
    }
    Ok(())
}

/// The page after its script has run. If the page's security policy blocked anything, that is an error.
fn dump(browser: &Path, directory: &Path, url: &str) -> Outcome<String> {
    run(browser, directory, &["--dump-dom".to_owned()], url)
}

pub(super) fn run(browser: &Path, directory: &Path, what: &[String], url: &str) -> Outcome<String> {
    let profile = format!("--user-data-dir={}", directory.join("browser").display());
    let mut command = Command::new(browser);
    command
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--enable-logging=stderr"])
        .args([profile, format!("--virtual-time-budget={PAGE_TIME_MS}")])
        .args(what)
        .arg(url);
    let output = command.output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    let refused =
        |line: &&str| line.contains("CONSOLE") && (line.contains("Refused") || line.contains("Uncaught"));
    if let Some(line) = said.lines().find(refused) {
        return Err(format!("{url}: {line}").into());
    }
    if !output.status.success() {
        return Err(format!("the browser ended with {}: {said}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// Missing content, or content that the page must not show.
fn missing(page: &str, leads: bool) -> Option<String> {
    if page.contains(HOSTILE) || page.contains("<img") {
        return Some("a reason has become part of the page".to_owned());
    }
    let as_text = HOSTILE.replace('<', "&lt;").replace('>', "&gt;");
    let mut wanted = vec![
        ("how many keys sign", ">1 of 2 keys signs, 1 cannot sign."),
        ("the reason, as text", as_text.as_str()),
        ("the verdict", "<section id=\"verdict\" class=\"critical\""),
        ("the frozen key with its reason", ">key spare</a></b>: frozen ("),
        ("the link to its help", "href=\"/page/help/InterlockKeyStopped\""),
        ("the failover", ">automatic<"),
        ("why", "session closed"),
        ("how long", "without a signature"),
        ("the guarded key", ">val</a></b>"),
        ("regions", "us-east"),
        ("that it is fresh", ">live<"),
    ];
    if leads {
        wanted.push(("its own lead", ", leader;"));
    } else if page.contains("open the status page of node") {
        return Some("a follower does not know the alarms".to_owned());
    }
    wanted.into_iter().find(|(_, text)| !page.contains(text)).map(|(what, _)| format!("{what} is missing"))
}
