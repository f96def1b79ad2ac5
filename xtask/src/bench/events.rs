//! `cargo xtask bench events`: what a long event trail costs, beside an empty one. One line of JSON for each age.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use interlock_testkit::files::{ClusterFiles, Member};
use interlock_testkit::process::{ProcessSpec, run_to_end};
use serde_json::{Value, json};
use time::OffsetDateTime;

use crate::guard::{DEADLINE, peak_mb, require};
use crate::{Outcome, cargo, workspace_root};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The ages of the node
    #[arg(long, value_delimiter = ',', default_value = "0,40,400")]
    days: Vec<u32>,
    /// So many keys are frozen on a new node
    #[arg(long, default_value_t = 100_000)]
    ethereum_keys: u32,
    /// Use `interlock` and `examples/aged_node` of this directory, instead of a release build
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Outcome<()> {
    let build = "build --release -p interlock-cli -p interlock-store --bin interlock --example aged_node";
    if options.programs.is_none() {
        run_to_end(cargo().args(build.split(' ')).current_dir(workspace_root()))?;
    }
    let programs = workspace_root().join(options.programs.as_deref().unwrap_or(Path::new("target/release")));

    for (days, keys) in options.days.iter().map(|days| (*days, 0)).chain([(0, options.ethereum_keys)]) {
        let directory = workspace_root().join(format!("target/bench/events-{}", std::process::id()));
        println!("{}", measure(&programs, &directory, days, keys)?);
        std::fs::remove_dir_all(directory)?;
    }
    Ok(())
}

fn measure(programs: &Path, directory: &Path, days: u32, ethereum_keys: u32) -> Outcome<Value> {
    let (files, member) =
        (ClusterFiles::create(&programs.join("interlock"), directory)?, [Member::on_free_ports(1)?]);
    let config = files.found(&member, |_| String::new())?.1.remove(0);
    files.write_operator("tester", &member)?;
    let (data, formatted) = (files.data_dir(1), directory.join("formatted"));
    std::fs::rename(&data, &formatted)?;
    run_to_end(
        Command::new(programs.join("examples/aged_node"))
            .args([&formatted, &data])
            .args([days, ethereum_keys].map(|it| it.to_string())),
    )?;

    let began = Instant::now();
    let node = files.node_spec(1, &config).start()?;
    while !node.log_tail().contains("node started") {
        require(began.elapsed() < DEADLINE, node.log_tail())?;
        std::thread::sleep(Duration::from_millis(1));
    }
    let mut result = json!({ "days": days, "ethereum_keys": ethereum_keys, "start_ms": began.elapsed().as_millis(), "trail_mb": trail_mb(&data) });
    cost(&files, "key show validator-7")?;

    let [from, to] = [31, 1].map(|ago| OffsetDateTime::now_utc().date() - time::Duration::days(ago));
    let report = format!("audit report --from {from} --to {to}");
    let mut commands = vec![
        ("report_html", format!("{report} --format html")),
        ("report_json", format!("{report} --output json")),
        ("events", "events".to_owned()),
        ("events_of_key", "events --key validator-7".to_owned()),
        ("backup", format!("backup save --out {}", directory.join("backup").display())),
    ];
    if ethereum_keys > 0 {
        commands.insert(
            0,
            (
                "freeze_all",
                format!("key freeze-all --genesis-validators-root {} --reason test", "07".repeat(32)),
            ),
        );
    }
    for (name, line) in commands {
        result[name] = cost(&files, &line)?;
    }
    result["trail_after_mb"] = trail_mb(&data).into();
    result["node_peak_mb"] = peak_mb(&node)?.round().into();
    Ok(result)
}

fn trail_mb(data: &Path) -> u64 {
    let files = std::fs::read_dir(data.join("events")).into_iter().flatten().flatten();
    files.flat_map(|file| file.metadata()).map(|file| file.len()).sum::<u64>() / 1_000_000
}

/// The time and the most memory of a command.
fn cost(files: &ClusterFiles, line: &str) -> Outcome<Value> {
    let spec = line
        .split(' ')
        .fold(ProcessSpec::new("command", &files.program, files.log("command")), ProcessSpec::argument);
    let began = Instant::now();
    let (mut process, mut mb) = (spec.argument("--config").argument(files.operator_config()).start()?, 0.0);
    loop {
        mb = peak_mb(&process).unwrap_or(mb);
        if let Some(status) = process.exit_status()? {
            let ms = began.elapsed().as_millis();
            require(status.success(), format!("{line}: {}", process.log_tail()))?;
            return Ok(json!({ "ms": ms, "mb": mb.round() }));
        }
        require(began.elapsed() < DEADLINE, format!("{line} does not end"))?;
        std::thread::sleep(Duration::from_millis(2));
    }
}
