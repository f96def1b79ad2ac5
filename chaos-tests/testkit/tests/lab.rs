//! Tests the network with the real kernel: round trips match their settings, cuts are silent, and nothing remains
//! afterwards.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a test")]

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use interlock_testkit::lab::{HostPlan, Lab, LabError, LineSettings, only_this_test, test_in_lab};
use interlock_testkit::process::ProcessSpec;
use interlock_testkit::wait::{Seen, wait_until};

const DEADLINE: Duration = Duration::from_secs(30);
/// The most that the router takes off a round trip.
const CORRECTION_MAX: Duration = Duration::from_micros(600);
/// Set for the process that the last test kills.
const VICTIM: &str = "INTERLOCK_LAB_VICTIM";

/// Runs `test` with a network of three hosts in two regions.
fn with_lab(test: impl FnOnce(Lab)) {
    let plan = [HostPlan::new("a1", "a"), HostPlan::new("a2", "a"), HostPlan::new("b1", "b")];
    test_in_lab(&plan, test);
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The relative difference between the measured and the configured round trip.
fn excess(measured: Duration, asked: Duration) -> f64 {
    measured.as_secs_f64() / asked.as_secs_f64() - 1.0
}

#[test]
fn round_trips_are_within_a_tenth_of_what_was_asked() {
    with_lab(|lab| {
        for asked in [1, 20, 80].map(ms) {
            lab.rtt("a", "b", asked).unwrap();
            let samples = if asked < ms(50) { 60 } else { 15 };
            // A busy machine makes a round trip longer, so the shortest one shows the behavior of the network. The
            // benchmark checks medians on a quiet machine.
            let measured = wait_until("a round trip as asked", DEADLINE, || {
                let tcp = lab.measure_tcp("a1", "b1", samples).unwrap().min();
                let udp = lab.measure_udp("a2", "b1", samples).unwrap().min();
                let seen = format!("asked {asked:?}: TCP {tcp:?}, UDP {udp:?} (shortest)");
                // The router subtracts its own delay, and it may have measured that while the machine was busier.
                assert!(tcp.min(udp) + CORRECTION_MAX >= asked, "{seen}");
                if excess(tcp.max(udp), asked) < 0.1 { Seen::Done(seen) } else { Seen::Pending(seen) }
            });
            eprintln!("{}", measured.unwrap());
        }
        let inside = lab.measure_tcp("a1", "a2", 30).unwrap();
        assert!(inside.min() < ms(5), "a region is no farther from itself: {inside:?}");
    });
}

/// A server inside `host` that returns every byte.
fn echo(lab: &Lab, host: &str) -> std::net::SocketAddr {
    let host = lab.host(host).unwrap();
    let listener = host.within(|| TcpListener::bind((host.address(), 0)).unwrap()).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            std::thread::spawn(move || {
                let mut byte = [0];
                while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
            });
        }
    });
    address
}

fn connect(lab: &Lab, host: &str, address: std::net::SocketAddr) -> TcpStream {
    let stream = lab.host(host).unwrap().within(|| TcpStream::connect_timeout(&address, DEADLINE)).unwrap();
    let stream = stream.unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

fn is_silent(stream: &mut TcpStream) -> bool {
    stream.set_read_timeout(Some(ms(400))).unwrap();
    let read = stream.read(&mut [0]);
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    matches!(read, Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut))
}

#[test]
fn a_cut_is_silent_and_after_healing_the_connection_goes_on() {
    with_lab(|lab| {
        let address = echo(&lab, "b1");
        let mut stream = connect(&lab, "a1", address);
        let mut other = connect(&lab, "a2", address);
        let ask = |stream: &mut TcpStream| {
            stream.write_all(&[7]).unwrap();
            let mut answer = [0];
            stream.read_exact(&mut answer).map(|()| answer[0])
        };
        assert_eq!(ask(&mut stream).unwrap(), 7);
        lab.cut("a1").unwrap();
        stream.write_all(&[8]).unwrap();
        assert!(is_silent(&mut stream), "something passed the cut");
        assert_eq!(ask(&mut other).unwrap(), 7, "the others are not disturbed");
        lab.heal("a1").unwrap();
        let mut answer = [0];
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, [8], "sent again by the sender's kernel");
        assert!(lab.counts().cut > 0);
    });
}

#[test]
fn one_direction_can_be_cut_alone() {
    with_lab(|lab| {
        let socket = |name: &str| {
            let host = lab.host(name).unwrap();
            let socket = host.within(|| UdpSocket::bind((host.address(), 5_000)).unwrap()).unwrap();
            socket.set_read_timeout(Some(DEADLINE)).unwrap();
            socket
        };
        let (near, far) = (socket("a1"), socket("b1"));
        lab.cut_one_way("b1", "a1").unwrap();
        near.send_to(&[1], far.local_addr().unwrap()).unwrap();
        assert_eq!(far.recv_from(&mut [0]).unwrap().0, 1);
        far.send_to(&[2], near.local_addr().unwrap()).unwrap();
        wait_until("the packet to be lost", DEADLINE, || match lab.counts().cut {
            0 => Seen::Pending("none was".to_owned()),
            _ => Seen::Done(()),
        })
        .unwrap();
        lab.heal_one_way("b1", "a1").unwrap();
        far.send_to(&[3], near.local_addr().unwrap()).unwrap();
        let mut received = [0];
        near.recv_from(&mut received).unwrap();
        assert_eq!(received, [3], "the packet of the cut stays lost");
    });
}

#[test]
fn lines_lose_duplicate_and_limit() {
    with_lab(|lab| {
        let bind = |name: &str| {
            let host = lab.host(name).unwrap();
            host.within(|| UdpSocket::bind((host.address(), 5_000)).unwrap()).unwrap()
        };
        let (near, far) = (bind("a1"), bind("b1"));
        let to = far.local_addr().unwrap();
        lab.shape("a1", "b1", LineSettings { duplicate: 1.0, ..LineSettings::default() }).unwrap();
        near.send_to(&[1], to).unwrap();
        far.set_read_timeout(Some(DEADLINE)).unwrap();
        for _ in 0..2 {
            far.recv_from(&mut [0]).unwrap();
        }
        lab.shape("a1", "b1", LineSettings { loss: 1.0, ..LineSettings::default() }).unwrap();
        near.send_to(&[2], to).unwrap();
        wait_until("the loss", DEADLINE, || match lab.counts().lost {
            0 => Seen::Pending("nothing lost".to_owned()),
            _ => Seen::Done(()),
        })
        .unwrap();
        let slow = LineSettings { rate: Some(1_000_000), ..LineSettings::default() };
        lab.shape("a1", "b1", slow).unwrap();
        let address = echo(&lab, "b1");
        let mut stream = connect(&lab, "a1", address);
        let started = Instant::now();
        stream.write_all(&[9; 62_500]).unwrap();
        let mut back = vec![0; 62_500];
        stream.read_exact(&mut back).unwrap();
        assert!(started.elapsed() > ms(450), "62.5 kB at 1 Mbit/s after {:?}", started.elapsed());
    });
}

#[test]
fn plans_that_do_not_work_are_refused() {
    let twice = [HostPlan::new("a", "x"), HostPlan::new("a", "y")];
    assert!(matches!(Lab::start(&twice, 1), Err(LabError::HostTwice(name)) if name == "a"));
    let many: Vec<HostPlan> = (0..255).map(|index| HostPlan::new(&index.to_string(), "x")).collect();
    assert!(matches!(Lab::start(&many, 1), Err(LabError::TooMany { found: 255, .. })));
    with_lab(|lab| {
        assert!(matches!(lab.cut("z"), Err(LabError::NoSuchHost(_))));
        assert!(matches!(lab.rtt("a", "z", ms(1)), Err(LabError::NoSuchRegion(_))));
    });
}

/// The process that the next test kills. It creates a network, starts a process inside, prints what exists, and waits.
fn be_victim(log: PathBuf) -> ! {
    let plan = [HostPlan::new("a1", "a"), HostPlan::new("b1", "b")];
    let lab = Lab::start(&plan, 1).unwrap();
    let inside = lab.host("a1").unwrap();
    let spec = ProcessSpec::new("sleeper", "sleep", log).argument("600");
    let sleeper = inside.start(&spec).unwrap().unwrap();
    let links = ["a1", "b1"].map(|name| lab.host(name).unwrap().within(own_namespace).unwrap());
    eprintln!("VICTIM {} {}", sleeper.id(), links.join(" "));
    loop {
        std::thread::park();
    }
}

fn own_namespace() -> String {
    std::fs::read_link("/proc/thread-self/ns/net").unwrap().to_string_lossy().into_owned()
}

/// Processes that are inside the namespace or keep it open.
fn holders(namespace: &str) -> Vec<String> {
    let is_it =
        |path: PathBuf| std::fs::read_link(path).is_ok_and(|link| link.to_string_lossy() == namespace);
    let processes = std::fs::read_dir("/proc").unwrap().filter_map(Result::ok).map(|entry| entry.path());
    let holds = |process: &PathBuf| {
        let descriptors = std::fs::read_dir(process.join("fd")).into_iter().flatten().filter_map(Result::ok);
        is_it(process.join("ns/net")) || descriptors.map(|entry| entry.path()).any(is_it)
    };
    processes.filter(holds).map(|process| process.display().to_string()).collect()
}

#[test]
fn nothing_outlives_an_owner_that_is_killed() {
    if let Some(log) = std::env::var_os(VICTIM) {
        be_victim(log.into());
    }
    with_lab(|lab| {
        drop(lab);
        let log = std::env::temp_dir().join(format!("interlock-lab-{}.log", std::process::id()));
        let mut victim = Command::new(std::env::current_exe().unwrap())
            .args(only_this_test())
            .env(VICTIM, &log)
            .stderr(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let mut said = std::io::BufReader::new(victim.stderr.take().unwrap());
        let mut line = String::new();
        while !line.starts_with("VICTIM") {
            line.clear();
            assert!(
                std::io::BufRead::read_line(&mut said, &mut line).unwrap() > 0,
                "the victim ended by itself"
            );
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let (sleeper, namespaces) = (words[1], &words[2..]);
        assert_eq!(namespaces.len(), 2);
        assert!(
            namespaces.iter().all(|namespace| !holders(namespace).is_empty()),
            "the test sees namespaces"
        );
        victim.kill().unwrap();
        assert_eq!(victim.wait().unwrap().signal(), Some(9));
        wait_until("everything to be gone", DEADLINE, || {
            let left: Vec<String> = namespaces.iter().flat_map(|namespace| holders(namespace)).collect();
            let runs =
                std::fs::read_to_string(format!("/proc/{sleeper}/comm")).is_ok_and(|comm| comm == "sleep\n");
            match left.is_empty() && !runs {
                true => Seen::Done(()),
                false => Seen::Pending(format!("holders {left:?}, sleeper runs: {runs}")),
            }
        })
        .unwrap();
        std::fs::remove_file(log).unwrap();
    });
}
