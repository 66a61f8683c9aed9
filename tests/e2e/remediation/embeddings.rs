//! An embedding model behind a mock OpenAI-compatible endpoint. The node uses it while it responds,
//! falls back when it does not, and never reveals the API key.

use hale_harness::{Playbook, Scene, Scratch, WAIT_TIMEOUT, check, command, hale, wait_until};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

#[derive(Clone, Copy, PartialEq)]
enum Behavior {
    Responds,
    Refuses,
    Hangs,
}

/// A mock endpoint whose embeddings are letter counts.
struct Server {
    port: u16,
    behavior: Arc<Mutex<Behavior>>,
}

/// Returns the API key. Any variable that the node inherits can serve as one.
fn key() -> String {
    std::env::var("PATH").unwrap()
}

impl Server {
    fn start(behavior: Behavior) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let behavior = Arc::new(Mutex::new(behavior));
        let current = Arc::clone(&behavior);
        std::thread::spawn(move || {
            let mut waiting = vec![];
            for stream in listener.incoming().flatten() {
                let behavior = *current.lock().unwrap();
                match behavior {
                    Behavior::Hangs => waiting.push(stream),
                    _ => respond(&stream, behavior),
                }
            }
        });
        Self { port, behavior }
    }

    fn section(&self, timeout: &str) -> String {
        format!(
            "[decision.embeddings]\nurl = \"http://127.0.0.1:{}/v1/embeddings\"\nmodel = \"letters\"\n\
             api_key_env = \"PATH\"\ntimeout = \"{timeout}\"\n",
            self.port
        )
    }
}

fn respond(mut stream: &TcpStream, behavior: Behavior) {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|l| !l.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|l| l.strip_prefix(name));
    let length = header("content-length: ").map_or(0, |n| n.parse().unwrap());
    let request: Value = serde_json::from_reader(reader.take(length)).unwrap_or_default();
    let is_authorized =
        header("authorization: Bearer ") == Some(&key()) && request["model"] == "letters";
    let (status, body) = if is_authorized && behavior == Behavior::Responds {
        let item = |(index, text): (usize, &Value)| {
            let count = |letter| 1 + text.as_str().unwrap().matches(letter).count();
            json!({"index": index, "embedding": ('a'..='z').map(count).collect::<Vec<_>>()})
        };
        let texts = request["input"].as_array().unwrap().iter().enumerate();
        (
            "200 OK",
            json!({"data": texts.map(item).collect::<Vec<_>>()}),
        )
    } else {
        let message = format!("Incorrect API key provided: {}", key());
        ("401 Unauthorized", json!({"error": {"message": message}}))
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{body}"
    )
    .ok();
}

/// Returns the output of `hale why` for a fault that was repaired while the endpoint had
/// `behavior`.
fn why_of_a_repair(behavior: Behavior, timeout: &str) -> String {
    let (server, scratch) = (Server::start(Behavior::Responds), Scratch::new());
    let broken = scratch.text_path("echo.broken");
    Playbook::of("echo_revive", "echo")
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("fine", "steps.repair.exit == 0"))
        .write(&scratch);
    let mut scene = Scene::prepare("echo", scratch, &server.section(timeout), "");
    scene.node.start_again();
    scene.learn();
    wait_until("the playbooks are embedded", WAIT_TIMEOUT, || {
        scene
            .node
            .log()
            .contains("the endpoint has embedded all playbooks")
    });
    *server.behavior.lock().unwrap() = behavior;
    let record = scene.record(&mut scene.break_it(), "echo");
    assert_eq!(record["outcome"]["status"], "success", "{record:#}");
    let incident = record["incident_id"].as_str().unwrap();
    let why = scene
        .node
        .cli(&["why", incident, "--verbose"])
        .succeeded()
        .stdout;
    assert!(!why.contains(&key()) && !scene.node.log().contains(&key()));
    // Undoes the line wrapping.
    why.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn why_names_the_model_that_read_the_incident() {
    let why = why_of_a_repair(Behavior::Responds, "10s");
    assert!(why.contains("model: letters (endpoint)"), "{why}");
}

#[test]
fn an_endpoint_that_refuses_does_not_prevent_remediation() {
    let why = why_of_a_repair(Behavior::Refuses, "10s");
    let expected = "(embedded), not letters: the endpoint returned 401 Unauthorized; check the key";
    assert!(why.contains(expected), "{why}");
}

#[test]
fn an_endpoint_that_hangs_does_not_prevent_remediation() {
    let why = why_of_a_repair(Behavior::Hangs, "300ms");
    let expected = "(embedded), not letters: request timed out after 300ms";
    assert!(why.contains(expected), "{why}");
}

#[test]
fn a_replay_measures_the_endpoint_or_fails() {
    let (server, scratch) = (Server::start(Behavior::Responds), Scratch::new());
    scratch.write("hale.toml", server.section("10s"));
    let incident = json!({"query_id": "q", "text": "something is amiss in the cellar"});
    scratch.write("in.jsonl", incident.to_string());
    let playbooks = ["The kettle is cold", "The lamp is dark"].map(|description| {
        json!({"playbook": description.replace(' ', "_"), "description": description}).to_string()
    });
    scratch.write("playbooks.jsonl", playbooks.join("\n"));
    let replay = |more: &[&str]| {
        let files = ["in.jsonl", "playbooks.jsonl", "out.jsonl"].map(|f| scratch.text_path(f));
        let [incidents, playbooks, out] = files.each_ref().map(String::as_str);
        let args = [
            "decision",
            "replay",
            "--incidents",
            incidents,
            "--playbooks",
            playbooks,
            out,
        ];
        hale(&[&args, more].concat())
    };
    let ranked = |more: &[&str]| {
        replay(more).succeeded();
        serde_json::from_str::<Value>(&scratch.read("out.jsonl")).unwrap()["ranked"].take()
    };
    let config = ["--config", &scratch.text_path("hale.toml")];
    assert_ne!(ranked(&[]), ranked(&config));
    *server.behavior.lock().unwrap() = Behavior::Refuses;
    let refused = replay(&config);
    assert_eq!(refused.code, Some(1));
    assert!(refused.stderr.contains("401"), "{}", refused.stderr);
}
