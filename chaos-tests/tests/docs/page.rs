//! Parses pages: blocks of commands with their host, files that a page shows, and expected output.
//!
//! Three backticks are followed by `sh`, the host, and how the commands end if they do not succeed; or by `toml`, the
//! host and the name of the file. Readers of the rendered page do not see this.

/// How the commands of a block end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// With 0.
    Well,
    /// With exit code 1 or 2 and an error code: `refused`.
    Refused,
    /// With exit code 0, after a confirmation: `confirmed`.
    Confirmed,
    /// With exit code 0, or with the message that the drill missed heights: `may-miss`. This depends on how busy the
    /// machine is.
    MayMiss,
    /// With exit code 0, or with 1 because `interlock status` reports a problem: `may-report`. A person would wait.
    MayReport,
    /// They do not end: `goes-on`. They have printed something by then.
    GoesOn,
    /// A file from the page is written.
    File,
}

/// A block of commands, or a file.
#[derive(Debug)]
pub(crate) struct Block {
    pub(crate) line: usize,
    pub(crate) host: String,
    pub(crate) end: End,
    /// Name of the file, if it is one.
    pub(crate) file: String,
    pub(crate) text: String,
    /// The output in the page; empty if there is none.
    pub(crate) output: String,
}

/// Any block of the page.
struct Fence<'a> {
    line: usize,
    information: &'a str,
    text: String,
}

fn fences(page: &str) -> Vec<Fence<'_>> {
    let mut fences = Vec::new();
    let mut open: Option<Fence<'_>> = None;
    for (index, line) in page.lines().enumerate() {
        match (&mut open, line.trim_start().strip_prefix("```")) {
            (Some(_), Some(_)) => fences.extend(open.take()),
            (Some(fence), None) => fence.text += &format!("{}\n", line.strip_prefix("   ").unwrap_or(line)),
            (None, Some(information)) => {
                open = Some(Fence { line: index + 1, information, text: String::new() });
            }
            (None, None) => {}
        }
    }
    assert!(open.is_none(), "a block has no end");
    fences
}

/// The commands and files of the page, in order. A block `output` after commands has their expected output.
pub(crate) fn blocks(page: &str) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    for Fence { line, information, text } in fences(page) {
        let words: Vec<&str> = information.split(' ').collect();
        let block = |host: &str, end, file: &str, text| {
            let (host, file) = (host.to_owned(), file.to_owned());
            Block { line, host, end, file, text, output: String::new() }
        };
        match words.as_slice() {
            ["sh", host] => blocks.push(block(host, End::Well, "", text)),
            ["sh", host, "refused"] => blocks.push(block(host, End::Refused, "", text)),
            ["sh", host, "confirmed"] => blocks.push(block(host, End::Confirmed, "", text)),
            ["sh", host, "may-miss"] => blocks.push(block(host, End::MayMiss, "", text)),
            ["sh", host, "may-report"] => blocks.push(block(host, End::MayReport, "", text)),
            ["sh", host, "goes-on"] => blocks.push(block(host, End::GoesOn, "", text)),
            ["toml", host, file] => blocks.push(block(host, End::File, file, text)),
            ["output"] => blocks.last_mut().expect("output follows commands").output = text,
            ["" | "toml" | "yaml" | "console" | "rust"] => {}
            other => panic!("line {line}: {other:?} is neither run nor known"),
        }
    }
    blocks
}

/// Commands of Interlock in blocks of the page that are not run, up to their verbs.
pub(crate) fn not_run(page: &str) -> Vec<String> {
    let plain = fences(page).into_iter().filter(|fence| fence.information.is_empty());
    let lines: Vec<String> = plain.flat_map(|fence| logical_lines(&fence.text)).collect();
    let commands = lines.iter().map(|line| without_environment(line));
    commands.filter(|line| line.starts_with("interlock ")).map(verb).collect()
}

/// The number of commands in these blocks. Each command of a chain or a loop counts, once.
pub(crate) fn commands(blocks: &[Block]) -> usize {
    let lines = blocks.iter().flat_map(|block| logical_lines(&block.text));
    let is_command = |part: &&str| !["", "done"].contains(part) && !part.starts_with("for ");
    let count = |line: String| {
        line.split([';', '&', '|']).map(str::trim).filter(|part| is_command(part) && *part != "do").count()
    };
    lines.map(count).sum()
}

fn logical_lines(text: &str) -> Vec<String> {
    text.replace("\\\n", " ").lines().map(|line| line.trim().to_owned()).collect()
}

/// Returns `interlock ...` for `RUST_LOG=info interlock ...`.
fn without_environment(line: &str) -> &str {
    match line.split_once(' ') {
        Some((word, rest)) if word.contains('=') => without_environment(rest),
        _ => line,
    }
}

/// Returns `interlock key show` for `interlock key show val --config ...`.
fn verb(line: &str) -> String {
    let is_verb = |word: &&str| {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        word.starts_with(|first: char| first.is_ascii_lowercase()) && word.bytes().all(is_plain)
    };
    let verbs = line.split_whitespace().take(3).take_while(is_verb);
    verbs.collect::<Vec<_>>().join(" ")
}

/// The rows of the table of commands that are not run: page and command.
pub(crate) fn exceptions(table: &str) -> Vec<(String, String)> {
    let rows = table.lines().filter_map(|line| line.strip_prefix("| `")?.strip_suffix(" |"));
    let row = |row: &str| match row.split(" | ").collect::<Vec<_>>().as_slice() {
        [page, commands, reason] if !reason.trim().is_empty() => {
            let commands = commands.split(", ").map(|command| command.trim_matches('`').to_owned());
            commands.map(|command| (page.trim_matches('`').to_owned(), command)).collect::<Vec<_>>()
        }
        other => panic!("a row is page, commands and reason: {other:?}"),
    };
    rows.flat_map(row).collect()
}

/// Checks that the output has each line of the page, in order. Numbers, IDs and white space may differ.
pub(crate) fn shows(output: &str, shown: &str) -> Result<(), String> {
    let mut lines = output.lines().map(shape);
    for line in shown.lines().filter(|line| !line.is_empty()) {
        let wanted = shape(line);
        if !lines.any(|line| line == wanted) {
            return Err(format!("the page shows `{line}`, and this was printed:\n{output}"));
        }
    }
    Ok(())
}

/// A line without the parts that differ in each run.
fn shape(line: &str) -> String {
    let changes = |word: &str| word.bytes().any(|byte| byte.is_ascii_digit()) || word == "-";
    let words = line.split_whitespace().map(|word| if changes(word) { "#" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

/// The addresses of these names in the table at the top of the page, in order.
pub(crate) fn addresses(page: &str, names: &[&str]) -> Vec<(String, String)> {
    let rows = page.lines().filter(|line| line.starts_with("| 10."));
    let cells = rows.flat_map(|line| line.trim_start_matches("| ").split(" | ").next().unwrap().split(", "));
    let addresses: Vec<&str> = cells.collect();
    assert_eq!(addresses.len(), names.len(), "{addresses:?}");
    names.iter().zip(addresses).map(|(name, address)| ((*name).to_owned(), address.to_owned())).collect()
}
