//! The built-in scripts: each is embedded, tested and used.

use hale_model::Digest;
use hale_playbooks::scripts::SCRIPTS;
use hale_playbooks::{Impact, library, parse};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts")
}

fn names_in(directory: &Path) -> Vec<String> {
    let files = fs::read_dir(directory).unwrap();
    let files = files.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names = Vec::from_iter(files.filter_map(|file| Some(file.strip_suffix(".sh")?.into())));
    names.sort();
    names
}

#[test]
fn every_script_is_embedded_and_passes_its_test() {
    let names = Vec::from_iter(SCRIPTS.iter().map(|(name, _)| *name));
    assert_eq!(names_in(&directory()), names);
    assert_eq!(names_in(&directory().join("tests")), names);
    for (name, text) in SCRIPTS {
        assert!(text.starts_with("#!/bin/sh\n"), "{name} runs in `sh`");
        let scratch = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("script-{name}"));
        let _ = fs::remove_dir_all(&scratch);
        fs::create_dir_all(&scratch).unwrap();
        let files = ["tests", "."].map(|part| directory().join(part).join(format!("{name}.sh")));
        let mut test = Command::new("sh");
        let output = test
            .arg("-x")
            .args(files)
            .current_dir(&scratch)
            .output()
            .unwrap();
        fs::remove_dir_all(&scratch).unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

#[test]
fn a_script_makes_its_playbook_a_change_and_is_part_of_the_digest() {
    let library = library();
    for (name, script) in SCRIPTS {
        let uses = |(_, text): &&(String, String)| text.contains(&format!("script: {name}"));
        let (file, text) = library.iter().find(uses).unwrap();
        let playbook = parse(file, &text.replace("impact: change", "impact: routine")).unwrap();
        assert_eq!(playbook.effective_impact(), Impact::Change);
        let hashed = serde_json::to_string(&playbook).unwrap();
        assert!(hashed.contains(&serde_json::to_string(&Digest::of(script.as_bytes())).unwrap()));
    }
}
