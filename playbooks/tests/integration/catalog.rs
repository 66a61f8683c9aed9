//! Generates `docs/library.md`. `UPDATE_EXPECT=1 cargo test -p hale-playbooks` rewrites it.

use hale_model::briefing::advice::ADVICE;
use hale_playbooks::{Group, Impact, Playbook, Proof, Step, built_in_playbooks};
use std::collections::{BTreeMap, BTreeSet};

const CORE: &str = "\
# Playbook library

The core treats the causes of any service. Every run also passes the [safety guards](safety.md), and a restore its
[measurements](restores.md).

| Cause | Remedy | What it changes | Main checks, which must pass | How it is undone |
| --- | --- | --- | --- | --- |
";

/// These core playbooks act on the host's disks, processes or network, whichever service suffers.
const FOR_THE_HOST: &str = "build_cache_clean coredump_workdir_cleanup deleted_open_files_release disk_log_cleanup \
    disk_readonly_remount fork_runaway_stop fstab_mount_again inode_cleanup job_runs_end network_interface_up \
    network_route_restore old_rotated_logs_delete runaway_process_limit shared_memory_cleanup \
    sysctl_settings_reapply tmp_cleanup";

const INTRODUCTION: &str = "
`hale playbook ls --unattended` lists what may run by itself on a host, with its settings, for each service.
`hale playbook show NAME` prints a playbook with its steps, its parameters and the programs that it requires. This page is generated
by `UPDATE_EXPECT=1 cargo test -p hale-playbooks`.

## Groups

| Group | Where a node ranks it and runs its probes |
| --- | --- |
| core | everywhere |
| product | where a service or a metric shows the product, or an alert names it. A log line is enough too, unless the product is a database or a similar server that may run elsewhere. |
| [legacy](#retired-playbooks) | only where a setting names it or it has earned autonomy |

The operating system counts as a product that every host has. The playbooks below that name no product, such as those for systemd,
cron, processes and the network, are therefore ranked everywhere, and belong in an audit.

## Proof

A playbook is *proven* if it declares so and has fixed its fault in the committed result of the
[gallery](../tests/gallery/README.md), on Debian 12. Each core playbook that acts on a service has done so for
[3 programs](../tests/core/result.tsv). [Those that need Kubernetes or a virtual machine](../playbooks/tests/other-suites.txt) rest on
their declaration. An unproven playbook needs approval, whatever its [impact](safety.md#impact). An
[alias](playbook-reference.md#aliases) uses the steps of the playbook in parentheses.

## Experimental playbooks

A playbook that acts and that no test has run is *experimental*. You can run it with `hale playbook run`, but a new node does not
rank it for incidents until you opt in:

```toml
[playbooks]
experimental = [\"zfs_pool_recover\", \"ceph_*\"]    # or true for all
```

A rule under `[[decision.rules]]` with the playbook's exact name, or a `[playbooks.params.NAME]` section, also opts in. If
`experimental` is not set, a data directory from 0.10.0 or earlier ranks all of them.

A fault whose playbook is not ranked goes to a general playbook or to an operator. If a product's own restart, such as
`kafka_broker_restart`, is not ranked, a general restart of that product needs approval, because it lacks the product's checks. A
[rule](decisions.md) with `level = \"auto\"` for the service lifts that.

## Retired playbooks

A retired playbook keeps its name, parameters and digest, and you can still run it or base an alias on it. To have it ranked, name it
in the same ways as an experimental one; `experimental = true` does not include it. A proven one is also ranked if a rule's pattern
matches it but not its replacement, or if its runs on a service have [earned autonomy](decisions.md#earned-autonomy).

A rule that lowers its level or raises its thresholds does the same to its replacement, on the services for which it was written.

| Replacement | Retired |
| --- | --- |
";

const ADVICE_HEADING: &str = "
## Causes that need a person

The message gives this advice in its `Next` line. The playbooks in the last column have only probes, and change nothing.

| Cause | Next | Recognized by |
| --- | --- | --- |
";

fn names<'a>(steps: impl Iterator<Item = &'a Step>) -> String {
    let mut seen = BTreeSet::new();
    let words = steps.map(|step| {
        step.name
            .trim_start_matches("recheck_")
            .trim_start_matches("running_")
            .replace('_', " ")
    });
    Vec::from_iter(words.filter(|name| seen.insert(name.clone()))).join("; ")
}

fn core_row(p: &Playbook) -> String {
    let cause = p
        .description
        .split(": ")
        .next()
        .unwrap()
        .split(". ")
        .next()
        .unwrap();
    let checks = p.pre_execution_checks.iter().filter(|step| {
        // A step with a name of one word mostly reads a value for the others.
        !step.is_default()
            && step.name.contains('_')
            && (step.expect.is_some() || step.action.kind() == "condition" || step.reason.is_some())
    });
    let undo = match &p.no_rollback_reason {
        Some(reason) if p.rollback.is_empty() => reason.trim().to_owned(),
        // Hale derives these steps from the actions that record the previous state.
        _ if p.rollback.iter().all(|step| step.name.starts_with("undo_")) => {
            "If the run fails, Hale returns what it changed to the previous state.".to_owned()
        }
        _ => format!(
            "If the run fails, Hale runs its rollback steps: {}.",
            names(p.rollback.iter())
        ),
    };
    let summary = p.summary.as_deref().unwrap().trim();
    format!(
        "| {cause}. | `{}` ({}) | {summary} | {} | {undo} |\n",
        p.name,
        p.effective_impact().as_str(),
        names(checks)
    )
}

fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> String {
    Vec::from_iter(names.map(|name| format!("`{name}`"))).join(", ")
}

fn row(playbook: &Playbook) -> String {
    let summary = playbook.summary.as_deref().unwrap_or_default();
    let summary = summary.trim().replace('|', "\\|");
    let impact = match playbook.effective_impact() {
        Impact::Routine => "routine",
        Impact::Change => "change",
    };
    let is_proven = playbook.proof == Proof::Proven;
    let caveat = if is_proven { "" } else { ", unproven" };
    format!("| `{}` | {summary} | {impact}{caveat} |\n", playbook.name)
}

/// Returns a directory's table, followed by the playbooks that are listed only by name.
fn section(directory: &str, playbooks: &[Playbook]) -> String {
    let mut rows = String::new();
    let mut lists: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for playbook in playbooks {
        let name = format!("`{}`", playbook.name);
        let mut list = |label, entry| lists.entry(label).or_default().push(entry);
        match &playbook.alias_of {
            _ if playbook.steps.is_empty() => {}
            _ if playbook.is_experimental && playbook.is_ranked => list("Experimental", name),
            Some(base) if playbook.proof == Proof::Proven => {
                list("Aliases", format!("{name} (`{base}`)"));
            }
            _ => rows += &row(playbook),
        }
    }
    let mut text = format!("\n## `{directory}`\n");
    if !rows.is_empty() {
        text += &format!("\n| Playbook | Summary | Impact |\n| --- | --- | --- |\n{rows}");
    }
    for (label, entries) in lists {
        text += &format!("\n{label}: {}\n", entries.join(", "));
    }
    text
}

#[test]
fn the_manual_lists_every_playbook_as_it_is() {
    let mut directories: BTreeMap<String, Vec<Playbook>> = BTreeMap::new();
    let (mut retired, mut page) = (directories.clone(), CORE.to_owned());
    for playbook in built_in_playbooks() {
        match playbook.group.clone() {
            Group::Product(name) => directories.entry(name).or_default().push(playbook),
            Group::Legacy(name) => retired.entry(name).or_default().push(playbook),
            _ => page += &core_row(&playbook),
        }
    }
    page += INTRODUCTION;
    for (replacement, playbooks) in retired {
        page += &format!(
            "| `{replacement}` | {} |\n",
            quoted(playbooks.iter().map(|p| p.name.as_str()))
        );
    }
    page += ADVICE_HEADING;
    for a in ADVICE {
        page += &format!(
            "| {} | `{}` {} | {} |\n",
            a.cause,
            a.command,
            a.effect,
            quoted(a.recognized_by.iter().copied())
        );
    }
    for (directory, playbooks) in &directories {
        page += &section(directory, playbooks);
    }
    expect_test::expect_file!["../../../docs/library.md"].assert_eq(&page);
}

#[test]
fn exactly_the_playbooks_without_steps_have_advice() {
    let notifying = built_in_playbooks()
        .filter(|p| p.steps.is_empty())
        .map(|p| p.name.to_string());
    let advised = ADVICE
        .iter()
        .flat_map(|a| a.recognized_by)
        .map(|name| (*name).to_owned());
    assert_eq!(BTreeSet::from_iter(notifying), BTreeSet::from_iter(advised));
}

#[test]
fn each_core_playbook_for_a_service_has_fixed_3_programs() {
    for p in built_in_playbooks().filter(|p| p.group == Group::Core) {
        assert_eq!(p.proof, Proof::Proven, "{}", p.name);
        let rows = include_str!("../../../tests/core/result.tsv").lines();
        let fixed = rows.filter(|row| {
            row.contains("\tresolved\tpassed") && row.ends_with(&format!("\t{}", p.name))
        });
        let programs = BTreeSet::from_iter(fixed.filter_map(|row| row.split('/').next()));
        let is_for_the_host = FOR_THE_HOST.split(' ').any(|name| name == p.name.as_str());
        assert!(
            is_for_the_host || programs.len() >= 3,
            "{}: {programs:?}",
            p.name
        );
    }
}
