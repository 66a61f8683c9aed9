//! What an auditor receives from a cluster of real nodes, and what stolen keys can do to it.

mod conflict;
mod forger;

use forger::{EDITS, Forger};
use hale_harness::{
    Auditor, Fleet, Playbook, SETTLE_TIMEOUT, Scratch, Service, check, command, run, wait_for,
    wait_until,
};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

/// A name that is markup in a page and a formula in a spreadsheet.
const APPROVER: &str = "=ada <b>";

/// A cluster of 3 voters. host-2 repaired an incident with approval, then host-3 and host-1 ran playbooks.
struct History {
    fleet: Fleet,
    auditor: Auditor,
    incident: String,
    /// The path of a trust file from before the incident.
    trust: String,
    /// Its end would be another incident.
    _service: Service,
}

impl History {
    fn new() -> Option<Self> {
        let (auditor, mut fleet) = (Auditor::find("audit")?, Fleet::new(None));
        let broken = fleet.scratch.text_path("shop.broken");
        let service = Service::start(broken.as_ref());
        let repair = Playbook::of("repair", "shop")
            .not_idempotent()
            .step(command("repair", &["rm", &broken]));
        repair
            .verify(check("repaired", "true"))
            .write(&fleet.scratch);
        fleet.found();
        let watcher = fleet.add(fleet.joining());
        let sections = &mut fleet.members[watcher].sections;
        *sections = sections.replace("\"2s\"", "\"250ms\"");
        *sections += &format!(
            "[[telemetry.health]]\nservice = \"shop\"\nhttp = {:?}\n[decision]\nexecute_at = 0.05\nask_at = 0.05\n\
             [[baseline.overrides]]\nseries = \"health.latency_seconds\"\nignore = true\n",
            service.url()
        );
        fleet.members[watcher].run();
        fleet.grow(1);
        fleet.settle();
        let trust = wait_for("3 voters cosign", SETTLE_TIMEOUT, || {
            Some(fleet.members[2].cli(&["audit", "trust"]).stdout).filter(|t| t.contains("voter-3"))
        });
        let trust = fleet.scratch.write("trust", trust).display().to_string();

        wait_for("the health check has a baseline", SETTLE_TIMEOUT, || {
            let known = fleet.members[watcher].get("/v1/hosts/host-2/baselines?series=health.up");
            known["baselines"][0]["baseline"]["samples"]
                .as_u64()
                .filter(|n| *n >= 10)
        });
        service.break_it();
        let approval = wait_for("approval is requested", SETTLE_TIMEOUT, || {
            fleet.members[0].get("/v1/approvals")["approvals"][0]["id"]
                .as_str()
                .map(str::to_owned)
        });
        fleet.members[0].post(
            &format!("/v1/approvals/{approval}/approve"),
            &json!({ "by": APPROVER }),
        );
        let recorded = |count: usize| {
            wait_until("the run is recorded", SETTLE_TIMEOUT, || {
                fleet.members[0].chain().records().len() == count
            });
        };
        recorded(1);
        for (count, host) in [(2, 2), (3, 0)] {
            fleet.hold(host, "a").unwrap();
            recorded(count);
        }
        let incident = fleet.members[0].chain().records()[0]["incident_id"]
            .as_str()
            .unwrap()
            .to_owned();
        Some(Self {
            _service: service,
            fleet,
            auditor,
            incident,
            trust,
        })
    }

    /// Runs a command on host-3 and returns its output.
    fn output(&self, args: &[&str]) -> String {
        self.fleet.members[2].cli(args).succeeded().stdout
    }

    /// Has both verifiers check a file against the trust file.
    #[track_caller]
    fn expect(&self, code: i32, what: &str, file: impl AsRef<[u8]>) -> String {
        let path = self
            .fleet
            .scratch
            .write("evidence", file)
            .display()
            .to_string();
        self.auditor
            .expect(code, what, &[&path, "--trust", &self.trust])
    }

    fn checkpoints_follow_the_log_unrequested(&self) {
        let size = self.fleet.converged_chain().entries.len();
        wait_until("every node has the checkpoint", SETTLE_TIMEOUT, || {
            self.fleet
                .running()
                .all(|m| m.get("/v1/status")["audit"]["cosigned_entries"] == size)
        });
        let note = self.output(&["audit", "checkpoint", "--stale"]);
        assert_eq!(note.lines().nth(1), Some(size.to_string().as_str()));
    }

    fn a_single_voter_cannot_forge_an_export(&self, voter: usize) {
        self.checkpoints_follow_the_log_unrequested();
        let export = self.output(&["audit", "export"]);
        self.expect(0, "the honest export", &export);
        let member = &self.fleet.members[voter];
        let forger = Forger::new(member, &export);
        self.expect(0, "the forger's unchanged copy", forger.copy());
        for (edit, name) in EDITS {
            for (disguise, file) in forger.forge(edit) {
                let what = format!("{} tries to {name}, {disguise}", member.host);
                let output = self.expect(1, &what, file);
                assert!(output.contains("FAIL"), "{what}: {output}");
            }
        }
        let crlf = self.expect(1, "CRLF", export.replace('\n', "\r\n"));
        assert!(crlf.contains("CRLF"), "{crlf}");
    }

    fn a_record_signed_by_another_host_is_refused_even_without_a_trust_file(&self) {
        let forger = Forger::new(&self.fleet.members[0], &self.output(&["audit", "export"]));
        let path = self
            .fleet
            .scratch
            .write("evidence", forger.sign_the_run_of("host-3"));
        let output = self
            .auditor
            .expect(1, "another host's record", &[path.to_str().unwrap()]);
        assert!(output.contains("host-3"), "{output}");
    }

    fn a_proof_shows_one_incident(&self) {
        let proof = self.output(&["audit", "prove", &self.incident]);
        self.expect(0, "the proof", &proof);
        assert!(
            proof.contains(APPROVER) && !proof.contains("hold_a"),
            "{proof}"
        );
        self.expect(1, "an edited proof", proof.replace(APPROVER, "eve"));
        let unknown = self.fleet.members[2].cli(&["audit", "prove", "inc_unknown"]);
        assert!(
            !unknown.success() && unknown.stderr.contains("inc_unknown"),
            "{unknown}"
        );
    }

    fn filters_select_provable_entries(&self) {
        let extract = self.output(&[
            "audit", "export", "--kind", "record", "--host", "host-3", "--from", "1h",
        ]);
        self.expect(0, "the extract", &extract);
        assert!(extract.ends_with("{\"entries\":1}\n"), "{extract}");
        let count = |query: &str| {
            let page = self.fleet.members[1].get(&format!("/v1/audit/entries?{query}"));
            page["entries"].as_array().unwrap().len()
        };
        let queries = [
            "kind=record",
            "kind=record&host=host-2",
            "kind=record&until=2020-01-01T00:00:00Z",
        ];
        assert_eq!(queries.map(count), [3, 1, 0]);
    }

    fn reports_and_stats_count_the_incident(&self) {
        for framework in ["soc2", "hipaa", "pci-dss"] {
            let report = |format| {
                self.output(&[
                    "audit",
                    "report",
                    "--framework",
                    framework,
                    "--format",
                    format,
                ])
            };
            let (html, csv, json) = (report("html"), report("csv"), report("json"));
            assert!(html.contains("=ada &lt;b&gt;") && !html.contains(APPROVER));
            assert!(!csv.contains(",=") && !csv.contains("\"="), "{csv}");
            assert!(
                json.contains("unverified_approvers") && json.contains("no_archive"),
                "{json}"
            );
            assert!(
                self.expect(1, "the report itself", &json)
                    .contains("is a report")
            );
            let json: Value = serde_json::from_str(&json).unwrap();
            self.expect(0, "the report's proof", json["proof"].to_string());
            let oscal: Value = serde_json::from_str(&report("oscal")).unwrap();
            assert!(oscal["assessment-results"]["results"][0]["observations"].is_array());
        }
        let stats: Value =
            serde_json::from_str(&self.output(&["stats", "--service", "shop", "--json"])).unwrap();
        let total = &stats["total"];
        assert_eq!(
            ["incidents", "approvals_granted", "resolved_unattended"].map(|name| &total[name]),
            [1, 1, 0],
            "{stats}"
        );
    }
}

#[test]
fn an_auditor_can_verify_what_a_cluster_did() {
    let Some(history) = History::new() else {
        return;
    };
    history.checkpoints_follow_the_log_unrequested();
    history.a_record_signed_by_another_host_is_refused_even_without_a_trust_file();
    history.a_proof_shows_one_incident();
    history.filters_select_provable_entries();
    history.reports_and_stats_count_the_incident();
    // `tests/audit/run` gives these files to third-party tools.
    if let Some(dir) = std::env::var_os("HALE_EVIDENCE_DIR").map(std::path::PathBuf::from) {
        fs::copy(&history.trust, dir.join("trust")).unwrap();
        fs::write(
            dir.join("proof.json"),
            history.output(&["audit", "prove", &history.incident]),
        )
        .unwrap();
        for framework in ["soc2", "hipaa", "pci-dss"] {
            for format in ["html", "oscal"] {
                let report = history.output(&[
                    "audit",
                    "report",
                    "--framework",
                    framework,
                    "--format",
                    format,
                ]);
                fs::write(dir.join(format!("{framework}.{format}")), report).unwrap();
            }
        }
    }
}

#[test]
fn no_voters_key_can_forge_an_export() {
    if let Some(history) = History::new() {
        // The first host, the repaired host and the newest voter.
        (0..3).for_each(|voter| history.a_single_voter_cannot_forge_an_export(voter));
    }
}

#[test]
fn an_export_of_0_5_0_verifies_with_a_single_signer() {
    let Some(auditor) = Auditor::find("0.5.0 export") else {
        return;
    };
    let (scratch, mut tar) = (Scratch::new(), Command::new("tar"));
    tar.args([
        "-xf",
        hale_harness::repository()
            .join("tests/compat/0.5.0/export.tar.xz")
            .to_str()
            .unwrap(),
    ]);
    run(tar.current_dir(scratch.dir()), SETTLE_TIMEOUT).succeeded();
    let export = &scratch.text_path("export.jsonl");
    let output = auditor.expect(0, "an export of 0.5.0", &[export]);
    assert!(output.contains("one signer"), "{output}");
    auditor.expect(1, "a required quorum", &[export, "--require-quorum"]);
}
