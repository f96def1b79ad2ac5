//! `interlock setup --from`: converts key stores of other signers to the table `[key.store]` of `signer.toml`.
//!
//! It copies no secret of the other signer. It only tells the operator where the secret is, and where to copy it.

use crate::fleet::setup::other_signer::quoted;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The default address of `yubihsm-connector`.
const CONNECTOR: &str = "http://127.0.0.1:12345";

/// A converted key store.
#[derive(Clone, PartialEq)]
pub(super) struct Store {
    /// The lines of its table in `signer.toml`.
    pub(super) table: String,
    /// What the operator must still do on each signer.
    pub(super) remarks: Vec<String>,
}

/// `[[providers.yubihsm]]` of tmkms.
#[derive(Deserialize)]
pub(super) struct Yubihsm {
    #[serde(default)]
    adapter: Adapter,
    auth: Auth,
    #[serde(default)]
    keys: Vec<DeviceKey>,
    serial_number: Option<String>,
}

#[derive(Deserialize, Default)]
struct Adapter {
    addr: Option<String>,
}

#[derive(Deserialize)]
struct Auth {
    key: u16,
    password_file: Option<String>,
}

#[derive(Deserialize)]
struct DeviceKey {
    chain_ids: Vec<String>,
    key: u16,
    #[serde(default, rename = "type")]
    kind: String,
}

/// Where cosmos/kms has a key. It ignores the fields of the other places.
#[derive(Deserialize, Default, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Backend {
    #[default]
    File,
    Pkcs11,
    AwsKms,
    #[serde(other)]
    Unknown,
}

/// A key of cosmos/kms.
#[derive(Deserialize)]
pub(super) struct CosmosKey {
    pub(super) chain_ids: Vec<String>,
    #[serde(default)]
    pub(super) backend: Backend,
    pub(super) key_file: Option<String>,
    pub(super) algorithm: Option<String>,
    module: Option<String>,
    token_label: Option<String>,
    slot: Option<u64>,
    key_label: Option<String>,
    key_id: Option<String>,
    pin: Option<IgnoredAny>,
    pin_env: Option<String>,
    pin_file: Option<String>,
    profile: Option<String>,
    endpoint: Option<String>,
}

impl Yubihsm {
    /// The key store for this chain, if the device has a consensus key for it. `name` is the name of its files.
    pub(super) fn store(&self, chain_id: &str, name: &str) -> Option<Store> {
        let mut keys = self.keys.iter().filter(|key| key.kind != "account");
        let key = keys.find(|key| key.chain_ids.iter().any(|id| id == chain_id))?.key;
        let mut remarks = vec![secret_remark("password", name, self.auth.password_file.as_deref())];
        let addr = self.adapter.addr.as_deref().unwrap_or_else(|| {
            let usb = "run yubihsm-connector on each signer that has a YubiHSM 2: the Interlock packages do not use USB directly";
            remarks.push(usb.to_owned());
            CONNECTOR
        });
        let table = format!(
            "kind = \"yubihsm\"\nadapter = {{ type = \"http\", addr = {} }}\nauth = {{ key = {}, password_file = {} }}\nkey = {key}\n",
            quoted(addr),
            self.auth.key,
            quoted(&format!("{name}.password"))
        );
        // Each signer has its own device, so the serial number does not apply to all.
        if self.serial_number.is_some() {
            remarks.push("serial_number was left out, because each signer has its own device".to_owned());
        }
        Some(Store { table, remarks })
    }
}

impl CosmosKey {
    /// The table for a key that is not in a file. `name` is the name of its files.
    pub(super) fn store(&self, name: &str) -> Option<Store> {
        match self.backend {
            // Some files name a token and no backend. Without a key file, only the token can have the key.
            Backend::Pkcs11 | Backend::File => self.in_token(name),
            Backend::AwsKms => self.in_aws(name),
            Backend::Unknown => None,
        }
    }

    fn in_aws(&self, name: &str) -> Option<Store> {
        let key = self.key_id.as_deref()?;
        let file = format!("{name}.aws-credentials");
        let mut table =
            format!("kind = \"aws_kms\"\nkey_arn = {}\ncredentials_file = {}\n", quoted(key), quoted(&file));
        for (setting, value) in [("profile", &self.profile), ("endpoint", &self.endpoint)] {
            if let Some(value) = value.as_ref().filter(|value| !value.is_empty()) {
                table += &format!("{setting} = {}\n", quoted(value));
            }
        }
        let mut remarks = vec![format!(
            "write AWS credentials that can use the key into /etc/interlock/{file} on each signer, with mode 0600. The \
             format is that of ~/.aws/credentials"
        )];
        if !key.starts_with("arn:") || key.contains(":alias/") {
            remarks.push(format!("replace {key} in key_arn with the ARN of the key"));
        }
        Some(Store { table, remarks })
    }

    fn in_token(&self, name: &str) -> Option<Store> {
        let mut table = format!("kind = \"pkcs11\"\nmodule = {}\n", quoted(self.module.as_deref()?));
        let mut line = |setting: &str, value: String| table += &format!("{setting} = {value}\n");
        if let Some(slot) = self.slot {
            line("slot", slot.to_string());
        }
        let texts =
            [("token_label", &self.token_label), ("key_label", &self.key_label), ("key_id", &self.key_id)];
        for (setting, value) in texts {
            if let Some(value) = value {
                line(setting, quoted(value));
            }
        }
        let remark = match (&self.pin_env, &self.pin, &self.pin_file) {
            (Some(variable), None, None) => {
                line("pin_env", quoted(variable));
                format!(
                    "set the environment variable {variable} for the signer, or write the PIN into a pin_file"
                )
            }
            (_, _, file) => {
                line("pin_file", quoted(&format!("{name}.pin")));
                secret_remark("PIN", name, file.as_deref())
            }
        };
        Some(Store { table, remarks: vec![remark] })
    }
}

fn secret_remark(what: &str, name: &str, file: Option<&str>) -> String {
    let end = what.to_lowercase();
    let place = format!("/etc/interlock/{name}.{end} on each signer, with mode 0600");
    match file {
        Some(file) => format!("copy {file:?} to {place}"),
        None => format!("write the {what} from the old configuration into {place}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_of_tmkms_keeps_its_ids_and_no_password() {
        let text = r#"
            adapter = { type = "http", addr = "tcp://10.9.0.3:12345" }
            auth = { key = 4, password_file = "/keys/password" }
            keys = [
                { chain_ids = ["a-1"], key = 1, type = "account" },
                { chain_ids = ["b-1", "a-1"], key = 2, type = "consensus" },
            ]
        "#;
        let device: Yubihsm = toml::from_str(text).unwrap();
        let Store { table, remarks } = device.store("a-1", "a-1").unwrap();
        let expected = "kind = \"yubihsm\"\nadapter = { type = \"http\", addr = \"tcp://10.9.0.3:12345\" }\n\
                        auth = { key = 4, password_file = \"a-1.password\" }\nkey = 2\n";
        assert_eq!(table, expected);
        let remark = "copy \"/keys/password\" to /etc/interlock/a-1.password on each signer, with mode 0600";
        assert_eq!(remarks, [remark]);
        assert!(device.store("c-1", "c-1").is_none());
    }

    #[test]
    fn a_token_of_cosmos_kms_keeps_its_names_and_no_pin() {
        let parse = |pin: &str| -> CosmosKey {
            let place = "backend = \"pkcs11\"\nkey_file = \"old.json\"";
            let text =
                format!("chain_ids = []\n{place}\nmodule = \"m.so\"\nslot = 3\nkey_label = \"k\"\n{pin}");
            toml::from_str(&text).unwrap()
        };
        let table = "kind = \"pkcs11\"\nmodule = \"m.so\"\nslot = 3\nkey_label = \"k\"\n";
        for (pin, line, remark) in [
            ("pin = \"sEcReT\"", "pin_file = \"a-1.pin\"\n", "write the PIN from the old configuration"),
            ("pin_file = \"p.txt\"", "pin_file = \"a-1.pin\"\n", "copy \"p.txt\""),
            ("pin_env = \"PIN\"", "pin_env = \"PIN\"\n", "set the environment variable PIN"),
        ] {
            let store = parse(pin).store("a-1").unwrap();
            assert_eq!(store.table, format!("{table}{line}"));
            assert!(store.remarks[0].contains(remark), "{:?}", store.remarks);
        }
    }

    #[test]
    fn a_key_of_cosmos_kms_in_aws_keeps_its_arn() {
        let store = |key_id: &str| {
            let place = format!("backend = \"awskms\"\nkey_id = \"{key_id}\"\nregion = \"r\"");
            let text = format!("chain_ids = []\n{place}\nprofile = \"p\"");
            toml::from_str::<CosmosKey>(&text).unwrap().store("a-1").unwrap()
        };
        let arn = "arn:aws:kms:eu-central-1:123456789012:key/1-2";
        let Store { table, remarks } = store(arn);
        let expected = format!(
            "kind = \"aws_kms\"\nkey_arn = \"{arn}\"\ncredentials_file = \"a-1.aws-credentials\"\nprofile = \"p\"\n"
        );
        assert!(table == expected && remarks.len() == 1, "{table}{remarks:?}");
        assert!(store("alias/validator").remarks[1].contains("ARN of the key"));
    }
}
