//! A key and a certificate that systemd stores encrypted and gives to a service.

use crate::support::Scratch;
use crate::validator::write_key;
use interlock_testkit::ports::free_port;
use interlock_testkit::software;
use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

const FILES: [(&str, &str); 2] = [("validator-key", "key.json"), ("tls-key", "pki/signer-alpha.key")];
const SIGNER: &str = r#"
state_dir = "state"
[tls]
ca = "pki/ca.pem"
cert = "pki/signer-alpha.pem"
key = "$CREDENTIALS_DIRECTORY/tls-key"
[[guard]]
id = 1
address = "127.0.0.1:9"
[[key]]
name = "val"
chain_id = "c"
key_file = "$CREDENTIALS_DIRECTORY/validator-key"
[[key.node]]
name = "n"
address = "tcp://127.0.0.1:9"
"#;

#[test]
fn a_key_and_a_certificate_can_be_credentials() {
    if !software::has_or_skip(&["systemd-creds", "swtpm"]) {
        return;
    }
    let scratch = Scratch::new();
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    assert_eq!(scratch.run("pki issue --dir pki --role signer --name alpha").code, 0);
    write_key(&scratch, "key.json", 7);
    scratch.write("signer.toml", SIGNER);
    std::fs::create_dir(scratch.path("credentials")).unwrap();
    let tpm = Tpm::start(&scratch);
    for (name, file) in FILES {
        tpm.seal_and_open(&scratch, name, file);
        // systemd 254 and later use this mode if the service has its own user.
        set_permissions(scratch.path(&format!("credentials/{name}")), Permissions::from_mode(0o440)).unwrap();
    }
    let given = |directory: &str| {
        let directory = scratch.path(directory);
        scratch.run_with("config check --signer signer.toml", |command| {
            command.env("CREDENTIALS_DIRECTORY", directory);
        })
    };
    let good = given("credentials");
    assert_eq!(good.code, 0, "{good:?}");
    assert!(given("state").stderr.contains("IL-0004"), "nothing is there");

    let missing = scratch.run_with("config check --signer signer.toml", |command| {
        command.env_remove("CREDENTIALS_DIRECTORY");
    });
    assert_eq!(missing.code, 2);
    assert!(missing.stderr.contains("IL-0212") && missing.stderr.contains("systemd-run"), "{missing:?}");

    // Outside the credentials directory, this mode lets a group read the key.
    scratch.write("signer.toml", &SIGNER.replace("$CREDENTIALS_DIRECTORY/val", "credentials/val"));
    let open = scratch.run_with("config check --signer signer.toml", |command| {
        command.env("CREDENTIALS_DIRECTORY", scratch.path("credentials/../credentials"));
    });
    assert!(open.stderr.contains("chmod 600"), "{open:?}");
}

fn consecutive_ports() -> [u16; 2] {
    let pairs = std::iter::repeat_with(|| [free_port().unwrap(), free_port().unwrap()]);
    pairs.take(100).find(|[first, second]| first + 1 == *second).unwrap()
}

/// A software TPM.
struct Tpm {
    process: Child,
    device: String,
}

impl Tpm {
    fn start(scratch: &Scratch) -> Self {
        // The second port is for its control channel.
        let [port, _] = consecutive_ports();
        let device = format!("swtpm:host=127.0.0.1,port={port}");
        std::fs::create_dir(scratch.path("tpm")).unwrap();
        let mut swtpm = Command::new("swtpm");
        swtpm.args(["socket", "--tpm2", "--flags", "startup-clear", "--tpmstate"]);
        swtpm.arg(format!("dir={}", scratch.path("tpm").display()));
        swtpm.args(["--server", &format!("type=tcp,bindaddr=127.0.0.1,port={port}")]);
        swtpm.args(["--ctrl", &format!("type=tcp,bindaddr=127.0.0.1,port={}", port + 1)]);
        let process = swtpm.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { process, device }
    }

    fn creds(&self, scratch: &Scratch, arguments: &[&str]) -> Output {
        let mut creds = Command::new("systemd-creds");
        creds.args(arguments).current_dir(scratch.path(".")).env("SYSTEMD_TPM2_DEVICE", &self.device);
        creds.output().unwrap()
    }

    fn seal_and_open(&self, scratch: &Scratch, name: &str, file: &str) {
        let (named, sealed, opened) =
            (format!("--name={name}"), format!("{name}.cred"), format!("credentials/{name}"));
        let seal = |key| self.creds(scratch, &["encrypt", key, &named, file, &sealed]);
        let deadline = Instant::now() + Duration::from_secs(10);
        // The TPM listens shortly after its start, so try again.
        loop {
            let ended = seal("--with-key=tpm2");
            let said = String::from_utf8_lossy(&ended.stderr).into_owned();
            if ended.status.success() || said.contains("not installed") || said.contains("not supported") {
                break;
            }
            assert!(Instant::now() < deadline, "{said}");
            std::thread::sleep(Duration::from_millis(50));
        }
        if !scratch.path(&sealed).exists() {
            interlock_testkit::skip("systemd-creds cannot use a TPM here, so the test ran without one");
            let ended = seal("--with-key=tpm2-absent");
            assert!(ended.status.success(), "{ended:?}");
        }
        let ended = self.creds(scratch, &["decrypt", &named, &sealed, &opened]);
        assert!(ended.status.success(), "{ended:?}");
    }
}

impl Drop for Tpm {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}
