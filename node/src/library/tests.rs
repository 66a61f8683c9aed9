//! Tests of changes to the playbook directory while the node runs.

use super::*;
use std::fs;

/// A library in which a custom playbook, version 2.0.0, overrides the built-in 1.0.0.
struct Shelf {
    dir: tempfile::TempDir,
    config: PlaybooksConfig,
    library: Library,
}

fn text(version: &str, parameter: &str) -> String {
    format!(
        "metadata: {{name: mend, version: '{version}', idempotent: true, description: The health check of the shop fails and it serves nobody any more. Brings the shop back.}}
parameters:
  {parameter}: {{type: integer, default: 9, description: How many.}}
steps: [{{name: say, type: command, argv: [echo, '${{params.{parameter}}}']}}]
verification: [{{name: said, type: condition, condition: 'true'}}]
no_rollback_reason: It changes nothing.
"
    )
}

impl Shelf {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = PlaybooksConfig {
            directory: Some(dir.path().to_owned()),
            params: [("mend".into(), [("most".into(), 1.into())].into())].into(),
            ..PlaybooksConfig::default()
        };
        let first = hale_playbooks::parse("mend.yaml", &text("1.0.0", "most")).unwrap();
        let library = Library {
            built_in: vec![Known::new(first, "", LIBRARY)],
            ..Library::default()
        };
        let mut shelf = Self {
            dir,
            config,
            library,
        };
        shelf.check(
            |file| fs::write(file, text("2.0.0", "most")),
            "2.0.0",
            false,
        );
        shelf
    }

    #[track_caller]
    fn check(
        &mut self,
        change: impl FnOnce(&Path) -> std::io::Result<()>,
        version: &str,
        is_told: bool,
    ) {
        change(&self.dir.path().join("mend.yaml")).unwrap();
        assert_ne!(&Listing::of(self.dir.path()), self.library.listing());
        let (library, loading) = self.library.reload(&self.config);
        let mend = &library.playbooks()[0];
        assert_eq!(mend.version, version);
        assert_eq!(mend.parameters[0].default, Some(1.into()));
        assert_eq!(loading.findings.len() + loading.mistakes.len() > 0, is_told);
        self.library = library;
    }
}

#[test]
fn a_file_that_is_broken_leaves_its_former_text_until_it_is_mended() {
    let mut shelf = Shelf::new();
    shelf.check(|file| fs::write(file, "metadata: ["), "2.0.0", true);
    shelf.check(|file| fs::write(file, [0xff]), "2.0.0", true);
    shelf.check(
        |file| fs::write(file, text("3.0.0", "most")),
        "3.0.0",
        false,
    );
}

#[test]
fn a_text_that_would_shed_the_operators_bound_is_not_taken() {
    Shelf::new().check(
        |file| fs::write(file, text("3.0.0", "at_most")),
        "2.0.0",
        true,
    );
}

#[test]
fn the_built_in_comes_back_when_the_file_is_removed_and_not_when_the_directory_is_lost() {
    Shelf::new().check(|file| fs::remove_file(file), "1.0.0", false);
    Shelf::new().check(
        |file| fs::remove_dir_all(file.parent().unwrap()),
        "2.0.0",
        true,
    );
}

#[test]
fn another_name_does_not_free_a_playbook_of_its_bounds() {
    let mut shelf = Shelf::new();
    shelf.library.built_in.clear();
    let renamed = text("2.0.0", "most").replace("name: mend", "name: mned");
    fs::write(shelf.dir.path().join("mend.yaml"), renamed).unwrap();
    let (library, loading) = shelf.library.reload(&shelf.config);
    assert_eq!((library.all().len(), loading.mistakes.len()), (0, 1));
}
