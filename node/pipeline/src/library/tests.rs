//! Tests of changes to the playbook directory while the node runs.

use super::*;
use std::fs;

/// A library in which a custom playbook, version 2.0.0, overrides the built-in 1.0.0.
struct Fixture {
    dir: tempfile::TempDir,
    config: PlaybooksConfig,
    library: Library,
}

fn text(version: &str, parameter: &str) -> String {
    format!(
        "metadata: {{name: repair, version: '{version}', idempotent: true, description: The health check of the shop fails and it serves nobody any more. Brings the shop back.}}
parameters:
  {parameter}: {{type: integer, default: 9, description: How many.}}
steps: [{{name: say, type: command, argv: [echo, '${{params.{parameter}}}']}}]
verification: [{{name: said, type: condition, condition: 'true'}}]
no_rollback_reason: It changes nothing.
"
    )
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = PlaybooksConfig::default();
        config.directory = Some(dir.path().to_owned());
        config.params = [("repair".into(), [("limit".into(), 1.into())].into())].into();
        let first = hale_playbooks::parse("repair.yaml", &text("1.0.0", "limit")).unwrap();
        let library = Library {
            built_in: vec![LoadedPlaybook::new(first, "", BUILT_IN_SOURCE)],
            ..Library::default()
        };
        let mut fixture = Self {
            dir,
            config,
            library,
        };
        fixture.check(
            |file| fs::write(file, text("2.0.0", "limit")),
            "2.0.0",
            false,
        );
        fixture
    }

    #[track_caller]
    fn check(
        &mut self,
        change: impl FnOnce(&Path) -> std::io::Result<()>,
        version: &str,
        is_reported: bool,
    ) {
        change(&self.dir.path().join("repair.yaml")).unwrap();
        let listing = self.library.listing();
        assert_ne!(&listing.renewed(self.dir.path()), listing);
        let (library, report) = self.library.reload(&self.config);
        let playbook = library.playbooks()[0].get().unwrap();
        assert_eq!(playbook.version, version);
        assert_eq!(playbook.parameters[0].default, Some(1.into()));
        assert_eq!(
            report.findings.len() + report.config_errors.len() > 0,
            is_reported
        );
        self.library = library;
    }
}

#[test]
fn a_broken_file_keeps_the_previous_version_until_it_is_fixed() {
    let mut fixture = Fixture::new();
    fixture.check(|file| fs::write(file, "metadata: ["), "2.0.0", true);
    fixture.check(|file| fs::write(file, [0xff]), "2.0.0", true);
    fixture.check(
        |file| fs::write(file, text("3.0.0", "limit")),
        "3.0.0",
        false,
    );
}

#[test]
fn a_version_that_drops_a_configured_parameter_is_rejected() {
    Fixture::new().check(|file| fs::write(file, text("3.0.0", "max")), "2.0.0", true);
}

#[test]
fn the_built_in_comes_back_when_the_file_is_removed_and_not_when_the_directory_is_lost() {
    Fixture::new().check(|file| fs::remove_file(file), "1.0.0", false);
    Fixture::new().check(
        |file| fs::remove_dir_all(file.parent().unwrap()),
        "2.0.0",
        true,
    );
}

#[test]
fn renaming_a_playbook_does_not_drop_its_configured_parameters() {
    let mut fixture = Fixture::new();
    fixture.library.built_in.clear();
    let renamed = text("2.0.0", "limit").replace("name: repair", "name: repiar");
    fs::write(fixture.dir.path().join("repair.yaml"), renamed).unwrap();
    let (library, report) = fixture.library.reload(&fixture.config);
    assert_eq!((library.all().len(), report.config_errors.len()), (0, 1));
}

fn published(text: String) -> Arc<PublishedFiles> {
    Arc::new(PublishedFiles::lint(&[("repair.yaml".into(), text)].into()).unwrap())
}

fn version_of_repair(library: &Library) -> Option<&str> {
    let loaded = library.get(&"repair".parse().unwrap())?;
    Some(&loaded.version)
}

#[test]
fn a_local_playbook_replaces_a_published_one_which_replaces_a_built_in_one() {
    let Fixture {
        dir,
        config,
        library,
    } = Fixture::new();
    let (library, _) = library.with_published(published(text("3.0.0", "limit")), &config);
    assert_eq!(version_of_repair(&library), Some("2.0.0"));
    assert_eq!(library.published_status().overridden.len(), 1);
    for file in fs::read_dir(dir.path()).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    let (library, _) = library.reload(&config);
    assert_eq!(version_of_repair(&library), Some("3.0.0"));
    assert_eq!(library.published_status().overridden, []);
    let (library, _) = library.with_published(Arc::default(), &config);
    assert_eq!(version_of_repair(&library), Some("1.0.0"));
}

#[test]
fn a_published_playbook_that_rejects_local_parameters_is_unloaded_but_not_fatal() {
    let Fixture {
        mut config,
        library,
        ..
    } = Fixture::new();
    config.directory = None;
    let (library, report) = library.with_published(published(text("3.0.0", "other")), &config);
    assert_eq!(version_of_repair(&library), None);
    assert_eq!((report.config_errors.len(), report.conflicts.len()), (0, 1));
    assert!(library.problems()[0].contains("`limit`"));
}

#[test]
fn a_configured_obsolete_parameter_is_a_warning() {
    let fixture = Fixture::new();
    let declared = "parameters:\n  limit: {obsolete: true}";
    let text = text("3.0.0", "other").replace("parameters:", declared);
    fs::write(fixture.dir.path().join("repair.yaml"), text).unwrap();
    let (library, report) = fixture.library.reload(&fixture.config);
    assert_eq!(library.playbooks()[0].get().unwrap().version, "3.0.0");
    assert_eq!(report.config_errors, []);
    let [warning] = &report.findings[..] else {
        panic!("{report:?}")
    };
    assert!(!warning.is_error() && warning.message.contains("`limit` of repair is obsolete"));
}

#[test]
fn a_test_file_is_neither_loaded_nor_published() {
    let fixture = Fixture::new();
    fs::write(fixture.dir.path().join("repair.test.yaml"), "cases: []").unwrap();
    assert_eq!(fixture.library.reload(&fixture.config).1.findings, []);
    assert_eq!(Contents::read(fixture.dir.path()).playbooks.len(), 1);
}

#[test]
fn the_packed_headers_are_those_of_the_parsed_playbooks() {
    let packed = hale_playbooks::built_in_headers();
    assert_eq!(packed.len(), hale_playbooks::built_in_names().count());
    for header in packed {
        let playbook = LazyPlaybook::built_in(&header).get().unwrap();
        assert_eq!(Header::from(&*playbook), header);
    }
}

/// Loads a configuration with 4 built-in playbooks, whatever proof the library gives them today.
/// `etcd_member_restart` and `zfs_pool_recover` are experimental.
fn load(toml: &str) -> (Library, LoadReport) {
    let config = hale_config::Config::parse("hale.toml".as_ref(), toml).unwrap();
    let experimental = ["etcd_member_restart", "zfs_pool_recover"];
    let tested = ["service_restart", "disk_log_cleanup"];
    let headers = hale_playbooks::built_in_headers().into_iter();
    let built_in = headers.filter_map(|mut header| {
        header.is_experimental = experimental.contains(&header.name.as_str());
        let is_wanted = header.is_experimental || tested.contains(&header.name.as_str());
        is_wanted.then(|| LoadedPlaybook::built_in(header))
    });
    let library = Library {
        built_in: built_in.collect(),
        ..Library::default()
    };
    library.reload(&config.playbooks)
}

fn unranked(toml: &str) -> String {
    let (library, report) = load(toml);
    assert_eq!(report.config_errors, []);
    let entries = library.entries();
    assert_eq!(entries.len(), 4, "every name must resolve");
    let unranked = entries.iter().filter(|entry| !entry.is_ranked);
    Vec::from_iter(unranked.map(|entry| entry.name.as_str())).join(" ")
}

#[test]
fn an_experimental_playbook_is_ranked_only_if_the_configuration_opts_in() {
    let (both, etcd) = (
        "etcd_member_restart zfs_pool_recover",
        "etcd_member_restart",
    );
    for (toml, expected) in [
        ("", both),
        ("playbooks.experimental = false", both),
        ("playbooks.experimental = true", ""),
        (
            "playbooks.experimental = ['zfs_*', 'service_restart']",
            etcd,
        ),
        ("playbooks.params.zfs_pool_recover = {}", etcd),
        (
            "decision.rules = [{playbook = 'zfs_pool_recover', level = 'ask'}]",
            etcd,
        ),
        ("decision.rules = [{playbook = '*', level = 'auto'}]", both),
    ] {
        assert_eq!(unranked(toml), expected, "{toml}");
    }
    let (with, without) = (load("playbooks.experimental = true").0, load("").0);
    assert!(!with.has_same_playbooks(&without), "a reload must apply it");
}

#[test]
fn a_misspelled_experimental_playbook_is_an_error() {
    let (_, report) = load("playbooks.experimental = ['zfs_pool_recovr']");
    assert_eq!(
        report.config_errors[0].instead,
        "did you mean `zfs_pool_recover`?"
    );
}

#[test]
fn a_general_restart_stands_in_only_for_a_product_whose_restart_is_set_aside() {
    let stands_in = |toml, playbook: &str, software| {
        load(toml).0.stands_in(&playbook.parse().unwrap(), software)
    };
    assert!(stands_in("", "service_restart", "etcd"));
    assert!(stands_in("", "service_restart", "etcd@2.service"));
    assert!(!stands_in("", "service_restart", "shop"));
    assert!(!stands_in("", "service_restart", "zfs"));
    assert!(!stands_in("", "disk_log_cleanup", "etcd"));
    let opted_in = "playbooks.experimental = true";
    assert!(!stands_in(opted_in, "service_restart", "etcd"));
}

fn warnings(toml: &str) -> Vec<String> {
    let findings = load(toml).1.findings.into_iter();
    findings
        .map(|f| format!("{}; {}", f.message, f.instead))
        .collect()
}

#[test]
fn a_service_key_that_nothing_reads_is_a_warning() {
    assert_eq!(
        warnings("[services.shop]\nunit = 'shop'\nshop_conf = '/a'\nhelth_url = 'x'\nteam = 'y'"),
        [
            "nothing reads `helth_url`; did you mean `health_url`?",
            "nothing reads `team`; remove it, or add a playbook that reads it"
        ]
    );
    let pool = "services.tank.pool = 'tank'\n";
    assert!(warnings(pool)[0].contains(r#"`experimental = ["zfs_pool_recover"]`"#));
    assert!(warnings(&format!("{pool}playbooks.experimental = true")).is_empty());
    let disabled = warnings(&format!("{pool}playbooks.disabled = ['zfs_pool_recover']"));
    assert!(disabled[0].contains("`zfs_pool_recover` is disabled"));
}

#[test]
fn a_custom_playbook_is_a_reader_and_never_experimental() {
    let dir = tempfile::tempdir().unwrap();
    let reader = text("1.0.0", "limit").replace("default: 9", "from: service.team, default: 9");
    fs::write(dir.path().join("repair.yaml"), reader).unwrap();
    let directory = dir.path().display();
    let toml = format!("services.shop.team = 1\nplaybooks.directory = '{directory}'");
    let (library, report) = load(&toml);
    assert_eq!(report.findings, []);
    let custom = library.get(&"repair".parse().unwrap()).unwrap();
    assert!(custom.is_ranked() && !custom.is_experimental);
}

#[test]
fn a_change_of_only_the_script_reloads_its_playbook_and_a_bad_one_keeps_the_last_version() {
    let mut fixture = Fixture::new();
    let script = fixture.dir.path().join("fix.sh");
    let source = text("3.0.0", "limit").replace("command, argv", "script, script: fix.sh, args");
    fixture.check(|file| fs::write(file, source), "2.0.0", true);
    fixture.check(|_| fs::write(&script, "true"), "3.0.0", false);
    let first = fixture.library.digests();
    fixture.check(|_| fs::write(&script, "false"), "3.0.0", false);
    let second = fixture.library.digests();
    assert_ne!(first, second);

    let outside = tempfile::NamedTempFile::new().unwrap();
    fs::write(&outside, "echo outside").unwrap();
    fixture.check(|_| fs::remove_file(&script), "3.0.0", true);
    fixture.check(
        |_| std::os::unix::fs::symlink(&outside, &script),
        "3.0.0",
        true,
    );
    assert_eq!(fixture.library.digests(), second);

    fs::write(fixture.dir.path().join("notes.txt"), "unrelated").unwrap();
    let listing = fixture.library.listing();
    assert_eq!(&listing.renewed(fixture.dir.path()), listing);
}

#[test]
fn every_opt_in_ranks_its_playbook() {
    let config = |toml: &str| {
        hale_config::Config::parse("hale.toml".as_ref(), toml)
            .unwrap()
            .playbooks
    };
    let all = Library::load(&config("playbooks.experimental = true")).0;
    for loaded in all.all() {
        let name = &loaded.playbook.name;
        assert!(loaded.is_ranked() || !loaded.is_experimental, "{name}");
        if let Some(replacement) = loaded.group.replacement() {
            assert_eq!(
                all.get(&replacement.parse().unwrap()).unwrap().group,
                Group::Core
            );
            let named = all
                .reload(&config(&format!("playbooks.experimental = ['{name}']")))
                .0;
            assert!(
                !loaded.is_ranked() && named.get(name).unwrap().is_ranked(),
                "{name}"
            );
        }
    }
}

#[test]
fn a_retired_playbook_that_has_earned_autonomy_stays_ranked_after_a_reload() {
    let (config, name) = (
        PlaybooksConfig::default(),
        PlaybookName::new("nginx_service_restart").unwrap(),
    );
    let mut library = Library::load(&config).0;
    library.set_earned([name.clone()].into(), &config);
    assert!(library.reload(&config).0.get(&name).unwrap().is_ranked());
}
