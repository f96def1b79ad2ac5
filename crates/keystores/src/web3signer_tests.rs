//! The fields of each type of key configuration, with Web3Signer's defaults.

use super::*;

const SECRET: &str = "0x1111111111111111111111111111111111111111111111111111111111111111";
const VAULT: &str = "type: hashicorp\nserverHost: vault.example\nkeyPath: /v1/secret/data/key\n";
const AWS: &str = "type: aws-secret\nregion: eu\nsecretName: name\n";
const AZURE: &str = "type: azure-secret\nvaultName: vault\nsecretName: name\n";

/// Reads a file of the folder `/keys`. No test here connects to the stores that it names.
fn entries(text: &str) -> Vec<Result<Entry, KeyFailure>> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    read(Path::new("/keys"), file.path()).into_iter().map(|(_, entry)| entry).collect()
}

fn entry(text: &str) -> Entry {
    entries(text).remove(0).unwrap()
}

fn failure(text: &str) -> String {
    entries(text).remove(0).err().unwrap_or_else(|| panic!("accepted: {text}")).reason
}

fn vault(fields: &str) -> VaultKey {
    let Entry::Vault(key) = entry(&format!("{VAULT}{fields}")) else { panic!("another type") };
    *key
}

fn cloud(text: &str) -> CloudStore {
    let Entry::Cloud(secrets) = entry(text) else { panic!("another type") };
    assert_eq!(secrets.name.as_deref(), Some("name"), "without a name, all secrets would be loaded");
    secrets.store
}

#[test]
fn each_field_of_a_key_in_vault_counts() {
    let usual = VaultKey {
        host: "vault.example".to_owned(),
        port: 8200,
        path: "/v1/secret/data/key".to_owned(),
        field: "value".to_owned(),
        login: VaultLogin::Token("t".into()),
        uses_tls: false,
        known_servers: None,
        timeout_ms: 10_000,
    };
    assert_eq!(vault("token: t\n"), usual);
    let fields = "token: t\nserverPort: 443\nkeyName: key\ntlsEnabled: true\ntlsKnownServersPath: known.txt\n\
                  timeout: 250\n";
    let (field, known_servers) = ("key".to_owned(), Some("/keys/known.txt".into()));
    assert_eq!(
        vault(fields),
        VaultKey { port: 443, field, uses_tls: true, known_servers, timeout_ms: 250, ..usual }
    );
    let login = |token_file: Option<&str>, auth_path: Option<&str>| VaultLogin::Kubernetes {
        role: "role".to_owned(),
        token_file: token_file.map(PathBuf::from),
        auth_path: auth_path.map(str::to_owned),
    };
    let fields = "authMethod: kubernetes\nkubernetesRole: role\ntoken: t\n";
    assert_eq!(vault(fields).login, login(None, None));
    let fields =
        format!("{fields}kubernetesServiceAccountTokenPath: jwt\nkubernetesAuthPath: ' /k8s/one/'\n");
    assert_eq!(vault(&fields).login, login(Some("/keys/jwt"), Some("k8s/one")));
}

#[test]
fn each_field_of_a_secret_in_aws_counts() {
    let usual = AwsSecrets { region: Some("eu".to_owned()), ..AwsSecrets::default() };
    let specified = AwsSecrets {
        endpoint: Some("https://aws.example".to_owned()),
        access_key: Some(("id".to_owned(), "s".into())),
        session_token: Some("t".into()),
        ..usual.clone()
    };
    let fields =
        "accessKeyId: id\nsecretAccessKey: s\nsessionToken: t\nendpointOverride: https://aws.example\n";
    assert_eq!(cloud(&format!("{AWS}{fields}")), CloudStore::Aws(specified));
    for (mode, metadata) in [("ENVIRONMENT", false), ("METADATA", true)] {
        let expected = CloudStore::Aws(AwsSecrets { metadata, ..usual.clone() });
        assert_eq!(cloud(&format!("{AWS}authenticationMode: {mode}\n")), expected);
    }
}

fn azure(fields: &str) -> AzureSecrets {
    let CloudStore::Azure(secrets) = cloud(&format!("{AZURE}clientId: c\n{fields}")) else {
        panic!("another store")
    };
    secrets
}

#[test]
fn each_field_of_a_secret_in_azure_counts() {
    let fields = "timeout: 5\ntenantId: t\nclientSecret: s\nendpointOverride: https://vault.example\n\
                  authorityHostOverride: https://login.example\ntrustCertificateOverride: ca.pem\n";
    let expected = AzureSecrets {
        vault: "vault".to_owned(),
        endpoint: Some("https://vault.example".to_owned()),
        tenant_id: Some("t".to_owned()),
        client_id: Some("c".to_owned()),
        client_secret: Some("s".into()),
        authority_host: Some("https://login.example".to_owned()),
        ca_file: Some("/keys/ca.pem".into()),
        timeout_s: Some(5),
        ..AzureSecrets::default()
    };
    assert_eq!(azure(fields), expected);
    for (assigned, client) in [("SYSTEM", None), ("USER", Some("c".to_owned()))] {
        let secrets = azure(&format!("authenticationMode: {assigned}_ASSIGNED_MANAGED_IDENTITY\n"));
        assert_eq!((secrets.managed_identity, secrets.client_id), (true, client));
    }
}

#[test]
fn a_field_that_is_needed_has_no_default() {
    for text in [
        "type: file-keystore\nkeystoreFile: k\nkeystorePasswordFile: p\n".to_owned(),
        format!("type: file-raw\nprivateKey: '{SECRET}'\n"),
        format!("{VAULT}token: t\n"),
        format!("{VAULT}authMethod: KUBERNETES\nkubernetesRole: r\n"),
        format!("{AWS}accessKeyId: id\nsecretAccessKey: s\n"),
        format!("{AZURE}tenantId: t\nclientId: c\nclientSecret: s\n"),
        format!("{AZURE}authenticationMode: USER_ASSIGNED_MANAGED_IDENTITY\nclientId: c\n"),
    ] {
        entry(&text);
        for line in text.lines().skip(1).filter(|line| !line.starts_with("auth")) {
            let field = line.split(':').next().unwrap();
            assert_eq!(failure(&text.replace(&format!("{line}\n"), "")), format!("{field} is missing"));
        }
    }
}

#[test]
fn a_wrong_document_is_reported_without_its_content() {
    for (text, part) in [
        (format!("{VAULT}token: t\nauthMethod: sEcReT\n"), "authMethod must be"),
        (format!("{AWS}authenticationMode: sEcReT\n"), "authenticationMode must be"),
        (format!("{AZURE}authenticationMode: sEcReT\n"), "authenticationMode must be"),
        (format!("{VAULT}serverPort: sEcReT\n"), "has the wrong type: see line 4"),
        ("type: file-raw\n\tprivateKey: sEcReT\n".to_owned(), "no tab as indent, only spaces: see line 2"),
        ("type: file-raw\ntype: sEcReT\n".to_owned(), "repeated"),
        ("type: sEcReT\n".to_owned(), "keys of this type are not supported"),
        ("type: yubihsm\n".to_owned(), "keys of type yubihsm are not supported"),
        ("type: file-raw\nprivateKey: sEcReT\n".to_owned(), "not a validator key"),
        (format!("type: file-raw\nprivateKey: '{SECRET}11'\n"), "not a validator key"),
    ] {
        let reason = failure(&text);
        assert!(reason.contains(part) && !reason.contains("sEcReT") && !reason.contains("1111"), "{reason}");
    }
    let shown = format!("{:?}", vault("token: sEcReT\n"));
    assert!(!shown.contains("sEcReT"), "{shown}");
}

#[test]
fn all_documents_with_keys_of_validators_count_and_no_others() {
    let text = format!(
        "type: file-raw\nkeyType: SECP256K1\nprivateKey: '{SECRET}'\n---\ntype: aws-kms\n---\ntype: file-raw\n---\n\
         type: azure-key\n---\ntype: file-raw\nkeyType: bls\nprivateKey: '{}'\n---\n\
         type: file-keystore\nkeystoreFile: one.json\nkeystorePasswordFile: one.txt\n",
        &SECRET[2..]
    );
    let [Err(_), Ok(Entry::Key(_)), Ok(Entry::Keystore { file, password })] = &entries(&text)[..] else {
        panic!("other entries")
    };
    assert_eq!(file, Path::new("/keys/one.json"));
    assert_eq!(*password, PasswordFile::FirstLine("/keys/one.txt".into()));
}
