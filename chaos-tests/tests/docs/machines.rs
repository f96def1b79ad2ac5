//! The hosts of the page: the directories of their files, their processes, and the answers to the stand-ins.
//!
//! A loopback address is the name of a further host, in the network of the operator's machine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::os::unix::net::UnixDatagram;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::page::{Block, End};
use interlock_testkit::history::{Entry, read_tap};
use interlock_testkit::lab::{Host, Lab};
use interlock_testkit::process::{Process, ProcessSpec};
use interlock_testkit::validator_key::ValidatorKey;

/// Pause between two checks for a request.
const POLL: Duration = Duration::from_millis(10);

/// Most lines of a log in an error.
const LOG_LINES: usize = 30;

/// How many seconds to read the output of a command that does not end, or until its first output if that takes longer.
const LISTEN_S: &str = "6";
/// The time that systemd gives a unit to end normally.
const STOP: Duration = Duration::from_secs(60);
/// The file in which a signer records its signatures.
const TAP: &str = "signatures";
/// Exit code of `timeout` if it ended a command.
const TIMED_OUT: i32 = 124;

/// How a command ended.
pub(crate) struct Ended {
    pub(crate) success: bool,
    pub(crate) code: Option<i32>,
    pub(crate) output: String,
}

impl Ended {
    /// Checks that the commands ended as the page says.
    pub(crate) fn judged(self, end: End) -> Ended {
        let missed = self.output.contains("error IL-0090") && self.output.contains("heights were missed");
        let reported = end == End::MayReport && self.code == Some(1) && !self.output.contains("error IL-00");
        Ended { success: self.success || (end == End::MayMiss && missed) || reported, ..self }
    }
}

/// All hosts.
pub(crate) struct Machines {
    shared: Arc<Shared>,
    stop: Arc<AtomicBool>,
    answering: Option<std::thread::JoinHandle<()>>,
}

struct Shared {
    lab: Lab,
    scratch: tempfile::TempDir,
    /// The processes that `systemctl` started, by host and role.
    services: Mutex<BTreeMap<(String, String), Process>>,
    enabled: Mutex<BTreeSet<(String, String)>>,
    /// What a reader types in place of a text of the pages.
    adaptations: Mutex<Vec<(String, String)>>,
}

impl Machines {
    pub(crate) fn new(lab: Lab, program: PathBuf) -> Self {
        let shared = Arc::new(Shared {
            lab,
            scratch: tempfile::tempdir().unwrap(),
            services: Mutex::default(),
            enabled: Mutex::default(),
            adaptations: Mutex::default(),
        });
        super::standins::write(&shared.path("bin"), &program);
        for directory in ["questions", "roots", "logs"] {
            fs::create_dir(shared.path(directory)).unwrap();
        }
        for (name, _) in super::HOSTS {
            fs::create_dir_all(shared.root(name)).unwrap();
        }
        let home = shared.root("you");
        fs::write(home.join("interlock.deb"), "a package").unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let answering = std::thread::spawn({
            let (shared, stop) = (Arc::clone(&shared), Arc::clone(&stop));
            move || answer_questions(&shared, &stop)
        });
        Self { shared, stop, answering: Some(answering) }
    }

    /// The directory with the files of a host.
    pub(crate) fn home(&self, host: &str) -> PathBuf {
        self.shared.root(host)
    }

    pub(crate) fn host(&self, name: &str) -> &Host {
        self.shared.host(name)
    }

    /// From now on, each first text in a command becomes the second one. Earlier adaptations end.
    pub(crate) fn adapt(&self, texts: &[(&str, &str)]) {
        *self.shared.adaptations.lock().unwrap() =
            texts.iter().map(|&(old, new)| (old.into(), new.into())).collect();
    }

    /// Runs commands on a host, in its directory.
    pub(crate) fn run(&self, host: &str, commands: &str) -> Ended {
        self.shared.run_in(host, &self.home(host), commands, &[])
    }

    /// Runs a block of a page in the host's configuration directory.
    pub(crate) fn run_block(&self, block: &Block) -> Ended {
        let host = block.host.as_str();
        let directory = self.directory(&block.host);
        match block.end {
            End::File => {
                fs::write(directory.join(&block.file), self.shared.here(host, &block.text)).unwrap();
                Ended { success: true, code: Some(0), output: String::new() }
            }
            End::GoesOn => {
                let ended = self.shared.run_in(host, &directory, &block.text, &["timeout", LISTEN_S]);
                Ended { success: ended.code == Some(TIMED_OUT) && !ended.output.is_empty(), ..ended }
            }
            End::Refused => {
                let ended = self.shared.run_in(host, &directory, &block.text, &[]);
                let refused = matches!(ended.code, Some(1 | 2)) && ended.output.contains("error IL-");
                Ended { success: refused, ..ended }
            }
            End::Confirmed if block.text.starts_with("sh ") => {
                let answers = "printf 'y\\nswitched off, seen by Ann\\n'";
                self.run(host, &format!("{answers} | script -qec '{}' /dev/null", block.text))
            }
            End::Confirmed => {
                // Commands ask for a confirmation only at a terminal.
                let confirmed = block.text.replace(" --reason ", " --yes --reason ");
                self.shared.run_in(host, &directory, &confirmed, &[])
            }
            End::MayMiss | End::MayReport | End::Well => {
                let started = Instant::now();
                loop {
                    let ended = self.shared.run_in(host, &directory, &block.text, &[]).judged(block.end);
                    // The error itself says that nothing changed, and to retry.
                    let again =
                        ended.output.starts_with("error IL-0041: ") && block.text.lines().count() == 1;
                    if !again || started.elapsed() > super::DEADLINE {
                        return ended;
                    }
                }
            }
        }
    }

    /// The directory in which a reader of the pages works on a host: the one with its configuration.
    pub(crate) fn directory(&self, host: &str) -> PathBuf {
        let home = self.home(host);
        if host == "you" { home } else { home.join("etc/interlock") }
    }

    /// Restarts the process of this unit.
    pub(crate) fn restart(&self, host: &str, unit: &str) {
        let words = ["enable", "--now", unit].map(str::to_owned);
        assert!(self.shared.systemctl(host, &words).success);
    }

    /// Whether the signer of this host has a file open whose name begins like this.
    pub(crate) fn has_open(&self, host: &str, name: &str) -> bool {
        let id = self.shared.services.lock().unwrap()[&(host.to_owned(), "signer".to_owned())].id();
        let mut files =
            fs::read_dir(format!("/proc/{id}/fd")).unwrap().filter_map(|it| it.ok()?.path().read_link().ok());
        files.any(|path| path.file_name().unwrap_or_default().to_string_lossy().starts_with(name))
    }

    /// How many signers run.
    pub(crate) fn signers(&self) -> usize {
        let services = self.shared.services.lock().unwrap();
        services.keys().filter(|(_, role)| role == "signer").count()
    }

    /// The last log lines of each service.
    pub(crate) fn logs(&self) -> String {
        let mut text = String::new();
        for entry in fs::read_dir(self.shared.path("logs")).unwrap() {
            let path = entry.unwrap().path();
            let log = fs::read_to_string(&path).unwrap();
            let lines: Vec<&str> = log.lines().collect();
            text += &format!(
                "{}:\n{}\n",
                path.display(),
                lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
            );
        }
        text
    }

    /// Kills the processes of a host that `systemctl` started, and empties its disk.
    pub(crate) fn lose(&self, host: &str) {
        self.destroy(host);
        fs::create_dir(self.home(host)).unwrap();
    }

    /// The host no longer answers.
    pub(crate) fn destroy(&self, host: &str) {
        self.shared.kill(host);
        self.shared.enabled.lock().unwrap().retain(|(name, _)| name != host);
        fs::remove_dir_all(self.home(host)).unwrap();
    }

    /// Every signature of the first key by these signers, oldest first.
    pub(crate) fn signatures(&self, signers: &[&str], key: ValidatorKey) -> Vec<Entry> {
        let taps = signers.iter().map(|signer| {
            let all = fs::read_to_string(self.home(signer).join(TAP)).unwrap();
            let own: String =
                all.split_inclusive('\n').filter(|line| line.contains(super::validators::CHAIN_ID)).collect();
            let path = self.home(signer).join("signatures-of-val");
            fs::write(&path, own).unwrap();
            path
        });
        let mut all: Vec<_> = taps.flat_map(|tap| read_tap(&tap, &key).unwrap()).collect();
        all.sort_by_key(|entry| entry.time_unix_ns);
        all
    }

    /// Kills the processes of a host that `systemctl` started.
    pub(crate) fn kill(&self, host: &str) {
        assert!(self.shared.kill(host) > 0, "something runs there");
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(answering) = self.answering.take() {
            // If the thread panicked, it has already printed the panic.
            let _ended = answering.join();
        }
        self.shared.services.lock().unwrap().clear();
    }
}

impl Shared {
    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    /// Kills all services of a host. Returns their number.
    fn kill(&self, host: &str) -> usize {
        let mut services = self.services.lock().unwrap();
        let killed = services.extract_if(.., |(name, _), _| name == host);
        killed.map(|(_, mut process)| process.kill().unwrap()).count()
    }

    fn host(&self, name: &str) -> &Host {
        self.lab.host(if name.starts_with("127.") { "you" } else { name }).unwrap()
    }

    fn root(&self, host: &str) -> PathBuf {
        let address = self.lab.host(host).map_or_else(|_| host.to_owned(), |host| host.address().to_string());
        self.path("roots").join(address)
    }

    fn run_in(&self, host: &str, directory: &Path, commands: &str, before: &[&str]) -> Ended {
        let ended = self.shell(host, directory, commands, before);
        let output = String::from_utf8_lossy(&ended.stdout).into_owned();
        Ended { success: ended.status.success(), code: ended.status.code(), output }
    }

    fn shell(&self, host: &str, directory: &Path, commands: &str, before: &[&str]) -> Output {
        let adapt = |text: String, (old, new): &(String, String)| text.replace(old, new);
        let commands = self.adaptations.lock().unwrap().iter().fold(commands.to_owned(), adapt);
        let commands = format!("exec 2>&1; {}", self.here(host, &commands));
        let words: Vec<&str> = before.iter().copied().chain(["sh", "-e", "-c", &commands]).collect();
        let mut shell = Command::new(words[0]);
        shell.args(&words[1..]).current_dir(directory);
        for (name, value) in self.environment(host) {
            shell.env(name, value);
        }
        self.host(host).within(|| shell.output()).unwrap().unwrap()
    }

    /// Replaces the paths of a host in a text with their paths in this test.
    fn here(&self, host: &str, text: &str) -> String {
        if host == "you" {
            return text.to_owned();
        }
        let root = self.root(host).display().to_string();
        ["/etc/interlock", "/var/lib/interlock", "/var/lib/my-chain", "/var/lib/osmosis", "/var/lib/juno"]
            .into_iter()
            .fold(text.to_owned(), |text, path| text.replace(path, &format!("{root}{path}")))
    }

    fn environment(&self, host: &str) -> Vec<(&'static str, String)> {
        let path = |path: &Path| path.display().to_string();
        let search = std::env::var("PATH").unwrap_or_default();
        vec![
            ("PATH", format!("{}:{search}", path(&self.path("bin")))),
            ("HOST", host.to_owned()),
            ("ROOT", path(&self.root(host))),
            ("ROOTS", path(&self.path("roots"))),
            ("QUESTIONS", path(&self.path("questions"))),
        ]
    }

    /// `ssh [USER@]ADDRESS COMMAND...`: runs the command on that host, like its shell.
    fn ssh(&self, question: &Path, words: &[String]) -> (bool, Vec<u8>) {
        let (address, command) = words.split_first().expect("ssh says where to");
        let address = address.rsplit('@').next().unwrap();
        let mut names = super::HOSTS.iter().map(|(name, _)| *name);
        let host = names.find(|name| self.host(name).address().to_string() == address).unwrap_or(address);
        let root = self.root(host);
        if !root.exists() {
            return (false, b"No route to host\n".to_vec());
        }

        let streams = format!("exec <{0}.input 2>{0}.errors", question.with_extension("").display());
        let ended = self.shell(host, &root, &format!("{streams}; set +e; {}", command.join(" ")), &[]);
        let output = match String::from_utf8(ended.stdout) {
            // On a separate machine, there would be no directory above its paths.
            Ok(text) => text.replace(&root.display().to_string(), "").into_bytes(),
            Err(archive) => archive.into_bytes(),
        };
        (ended.status.success(), output)
    }

    /// `systemctl enable --now interlock-node`, or `interlock-signer`: starts the program of the unit. Other commands
    /// reload or stop it.
    fn systemctl(&self, host: &str, words: &[String]) -> Ended {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let ended = |success: bool| Ended { success, code: Some((!success).into()), output: String::new() };
        let runs = |unit: &str| {
            self.services.lock().unwrap().contains_key(&(host.to_owned(), unit.replace("interlock-", "")))
        };
        let (starts, stops, unit) = match words.as_slice() {
            ["reload", "interlock-signer"] => {
                let mut services = self.services.lock().unwrap();
                let running = services.get_mut(&(host.to_owned(), "signer".to_owned()));
                running.expect("something runs there").hang_up().unwrap();
                return ended(true);
            }
            ["is-active", "--quiet", unit] => return ended(runs(unit)),
            ["is-enabled", "--quiet", unit] => {
                return ended(
                    self.enabled.lock().unwrap().contains(&(host.to_owned(), unit.replace("interlock-", ""))),
                );
            }
            ["enable", "--now", unit] | ["start", unit] => (!runs(unit), false, unit),
            ["stop", unit] | ["disable", "--now", unit] => (false, runs(unit), unit),
            ["restart", unit] => (true, true, unit),
            other => panic!("{other:?}"),
        };
        let role = unit.strip_prefix("interlock-").expect("one of our units");
        let service = (host.to_owned(), role.to_owned());
        if words[0] == "enable" {
            self.enabled.lock().unwrap().insert(service.clone());
        } else if words[0] == "disable" {
            self.enabled.lock().unwrap().remove(&service);
        }
        if stops {
            let running = self.services.lock().unwrap().remove(&service);
            running.expect("something runs there").terminate(STOP).unwrap();
        }
        if !starts {
            return ended(true);
        }
        // Many signers must not take the processors from the guard nodes.
        let niceness = if role == "signer" && host.starts_with("127.") { "-n10" } else { "-n0" };
        let mut spec = ProcessSpec::new(host, "nice", self.path("logs").join(format!("{host}-{role}")))
            .argument(niceness)
            .argument(self.path("bin").join("interlock"))
            .argument(role)
            .argument("start")
            .argument("--config")
            .argument(self.root(host).join(format!("etc/interlock/{role}.toml")));
        if role == "signer" {
            spec = spec.argument("--signature-tap").argument(self.root(host).join(TAP));
        }
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("notify");
        let notify = UnixDatagram::bind(&socket).unwrap();
        let spec = spec.environment("NOTIFY_SOCKET", socket.to_str().unwrap());
        let process = self.host(host).start(&spec).unwrap().unwrap();
        self.services.lock().unwrap().insert(service, process);
        if role != "agent" {
            wait_until_ready(&notify);
        }
        ended(true)
    }
}

/// As systemd does for `Type=notify`.
fn wait_until_ready(notify: &UnixDatagram) {
    notify.set_read_timeout(Some(super::DEADLINE)).unwrap();
    notify.recv(&mut [0; 64]).expect("the service becomes ready");
}

/// Answers the requests of the stand-ins until the machines are dropped. Each has its own thread, because one may call
/// another.
fn answer_questions(shared: &Arc<Shared>, stop: &AtomicBool) {
    let mut threads = Vec::new();
    while !stop.load(Ordering::Acquire) {
        for entry in fs::read_dir(shared.path("questions")).unwrap() {
            let asked = entry.unwrap().path();
            if asked.extension().is_some_and(|extension| extension == "asked") {
                let taken = asked.with_extension("taken");
                fs::rename(&asked, &taken).unwrap();
                let shared = Arc::clone(shared);
                threads.push(std::thread::spawn(move || answer(&shared, &taken)));
            }
        }
        std::thread::sleep(POLL);
    }
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

fn answer(shared: &Shared, question: &Path) {
    let text = fs::read_to_string(question).unwrap();
    let words: Vec<String> = text.split_terminator('\0').map(str::to_owned).collect();
    let [host, program, arguments @ ..] = words.as_slice() else { panic!("{words:?}") };
    let deed = || match program.as_str() {
        "ssh" => shared.ssh(question, arguments),
        "systemctl" => (shared.systemctl(host, arguments).success, Vec::new()),
        other => panic!("{other} does not ask"),
    };
    // Answer even if this code panics, because the caller is waiting. The output then has the reason.
    let (success, output) = catch_unwind(AssertUnwindSafe(deed))
        .unwrap_or_else(|_| (false, format!("{program} {} failed", arguments.join(" ")).into_bytes()));
    fs::write(question.with_extension("output"), output).unwrap();
    // A pipe that is also opened for reading does not wait for a caller that has ended.
    let mut status =
        fs::File::options().read(true).write(true).open(question.with_extension("status")).unwrap();
    writeln!(status, "{}", u8::from(!success)).unwrap();
}
