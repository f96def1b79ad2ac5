//! The local API against its OpenAPI file. [`super::send`] compares each answer, so these tests cause all of them.

use super::{OPENAPI, PATIENT, Program, World, eventually, leased, operation, read, send};
use interlock_core::Policy;
use interlock_lease::testing::write_config;
use interlock_signer::{Signer, enroll};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use tokio::net::TcpStream;

const PERMIT: &str = "POST /v1/keys/my-key/permit";
const LEASE: &str = "POST /v1/keys/my-key/lease";
const STATE: &str = "GET /v1/keys/my-key";

fn body_of(line: &str) -> &'static Value {
    &operation(line).unwrap()["requestBody"]["content"]["application/json"]
}

fn with(line: &str, field: &str, value: Value) -> String {
    let mut body = body_of(line)["example"].clone();
    body[field] = value;
    body.to_string()
}

#[tokio::test]
async fn every_answer_of_the_openapi_file_exists() {
    let world = World::new(leased()).await;
    let path = world.enroll("alpha", PATIENT).await;
    let program = world.start_holder("alpha", &path, false).await;
    let mut seen = BTreeSet::new();
    let mut expect = async |line: &str, headers: &str, body: &str, expected: u16| {
        let (status, answer) = program.send(line, headers, body).await;
        assert_eq!(status, expected, "{line} {answer}");
        seen.insert(format!("{} {status}", line.replace("my-key", "{key}").replace("no-key", "{key}")));
    };
    for line in [PERMIT, LEASE, STATE] {
        let example = body_of(line)["example"].to_string();
        expect(line, "", &example, 200).await;
        expect(line, "Origin: http://page.example\r\n", &example, 403).await;
        expect(&line.replace("my-key", "no-key"), "", &example, 404).await;
    }
    for line in [PERMIT, LEASE] {
        let schema = &body_of(line)["schema"];
        for field in schema["properties"].as_object().unwrap().keys() {
            let mut body = body_of(line)["example"].clone();
            body.as_object_mut().unwrap().remove(field).unwrap();
            let is_required = schema["required"].as_array().unwrap().contains(&json!(field));
            expect(line, "", &body.to_string(), if is_required { 400 } else { 200 }).await;
        }
        for (field, value) in
            [("other", json!(1)), ("program", json!("")), ("program", json!("p".repeat(65)))]
        {
            expect(line, "", &with(line, field, value), 400).await;
        }
        expect(line, "", &with(line, "program", json!("second")), 423).await;
        expect(line, "", &" ".repeat(3 << 20), 413).await;
    }
    for position in [json!([]), json!([9, 1, 1, 1]), json!([-1]), json!([9.5]), json!("9")] {
        expect(PERMIT, "", &with(PERMIT, "position", position), 400).await;
    }
    let most =
        usize::try_from(body_of(PERMIT)["schema"]["properties"]["bytes"]["maxLength"].as_u64().unwrap())
            .unwrap();
    for (bytes, status) in [("xy".to_owned(), 400), ("0".repeat(most + 2), 400), ("0".repeat(most), 409)] {
        expect(PERMIT, "", &with(PERMIT, "bytes", json!(bytes)), status).await;
    }
    world.guard.freeze(world.key);
    expect(PERMIT, "", &with(PERMIT, "position", json!([99])), 503).await;

    let mut described = BTreeSet::new();
    for (path, item) in OPENAPI["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap().iter().filter(|(name, _)| *name != "parameters")
        {
            // A slow body would take half a minute.
            let statuses =
                operation["responses"].as_object().unwrap().keys().filter(|status| *status != "408");
            described.extend(statuses.map(|status| format!("{} {path} {status}", method.to_uppercase())));
        }
    }
    assert_eq!(seen, described);
    for line in ["GET /v1/keys/my-key/permit", "POST /v1/keys/my-key", "GET /", "PUT /v1/keys/my-key/lease"] {
        assert_eq!(program.send(line, "", "").await.0, 404);
    }
}

#[tokio::test]
async fn a_program_that_is_silent_loses_the_key_to_the_next_one() {
    let world = World::new(leased()).await;
    let path = world.enroll("alpha", "program_timeout_ms = 300").await;
    let (program, incarnation) = world.start("alpha", &path, false).await;
    let (status, answer) = program.post("lease", &json!({ "program": "first", "healthy": false })).await;
    assert_eq!((status, &answer["result"]), (423, &json!("not_holder")));
    world.wait_for_health("the fault", |health| !health.fit).await;
    world.guard.grant(world.key, "alpha", incarnation);
    eventually("the key", async || (program.permit([1, 0, 0], b"a").await == "sign").then_some(())).await;
    world.wait_for_health("the health of the new program", |health| health.fit).await;
}

#[tokio::test]
async fn a_shared_key_takes_several_programs() {
    let world = World::new(Policy { shared: true, ..leased() }).await;
    let path = world.enroll("alpha", PATIENT).await;
    let (program, _) = world.start("alpha", &path, false).await;
    assert_eq!(program.post("lease", &json!({ "program": "first" })).await.0, 200);
    assert_eq!(program.permit([1, 0, 0], b"a").await, "sign");
}

#[tokio::test]
async fn only_this_machine_is_served_and_no_other_file_is_replaced() {
    let world = World::new(leased()).await;
    let address = format!("127.0.0.1:{}", interlock_testkit::ports::free_port().unwrap());
    let config = read(&write_config(&world.guard, "beta", &format!("[generic]\nlisten = '{address}'")));
    enroll(&config).await.unwrap();
    let _signer = Signer::start(&config, None).await.unwrap();
    for (host, status) in [("localhost", 200), (&address, 200), ("page.example", 403)] {
        let stream = TcpStream::connect(&address).await.unwrap();
        assert_eq!(send(stream, STATE, &format!("Host: {host}\r\n"), "").await.0, status);
    }

    let path = world.enroll("alpha", PATIENT).await;
    let socket = path.with_file_name("api");
    std::fs::write(&socket, "text").unwrap();
    let error = Signer::start(&read(&path), None).await.unwrap_err().to_string();
    assert!(error.starts_with("[generic]: cannot listen on"), "{error}");
    assert_eq!(std::fs::read_to_string(&socket).unwrap(), "text");
    std::fs::remove_file(&socket).unwrap();
    let (Program::Api(_signer, _), _) = world.start("alpha", &path, false).await else { unreachable!() };
    assert_eq!(std::fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o660);
}
