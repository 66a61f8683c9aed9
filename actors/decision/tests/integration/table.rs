//! The table of remedies, against the library and the manual.

use hale_decision::choice::table::{Fault, GENERAL_RESTART, LAST_RESORT, Remedy, TABLE};

const BEGIN: &str = "<!-- Generated from actors/decision/src/choice/table.rs. -->\n";
const END: &str = "<!-- End of the generated part. -->";

#[test]
fn every_playbook_of_the_table_is_built_in_and_not_retired() {
    let remedies = TABLE.iter().flat_map(|row| row.remedies);
    let named = remedies.filter_map(|remedy| match remedy {
        Remedy::Playbook(name) => Some(*name),
        _ => None,
    });

    let headers = hale_playbooks::built_in_headers();
    for name in named.chain([GENERAL_RESTART, LAST_RESORT]) {
        let header = headers.iter().find(|header| header.name.as_str() == name);
        assert!(
            header.is_some_and(|header| header.group.replacement().is_none()),
            "{name}"
        );
    }
}

fn describe(fault: Fault, remedy: Remedy) -> String {
    match (remedy, fault) {
        (Remedy::Playbook(name), _) => format!("`{name}`"),
        (Remedy::Extended(extension), _) => format!("[`{}`](#extended-repairs)", extension.name),
        (Remedy::Learned, _) => "[what ended it](autonomy.md#learned-fixes)".into(),
        (Remedy::LastResort, _) => format!("[`{LAST_RESORT}`](#the-restart-of-last-resort)"),
        (Remedy::Declared, Fault::TiedChange) => {
            "the [restore](restores.md) of that change, such as `config_restore`".into()
        }
        (Remedy::Declared, Fault::AnyCause) => "your playbook that `treats` it".into(),
        (Remedy::Declared, Fault::Report) => {
            "a playbook for that report, such as `docker_container_restart`".into()
        }
        (Remedy::Declared, _) => "a playbook for that holder, such as `job_runs_end`".into(),
        (Remedy::UnattendedRepair, _) => {
            "a repair of the logged error that may run unattended".into()
        }
        (Remedy::Repair, _) => "a repair of the logged error, or the product's advice on it".into(),
        (Remedy::OwnRestart, _) => "the product's own restart".into(),
        (Remedy::Restart, _) => "the restart".into(),
        (Remedy::CustomMatch, _) => "the best match by text, if you wrote it".into(),
        (Remedy::BestMatch, _) => "the best match by text".into(),
    }
}

#[test]
fn the_manual_prints_the_table() {
    let mut table =
        String::from("\n| Row | Measured | Remedies, in order |\n| --- | --- | --- |\n");
    for (number, row) in (1..).zip(TABLE) {
        let remedies = Vec::from_iter(row.remedies.iter().map(|r| describe(row.fault, *r)));
        let fault = row.fault.description();
        table += &format!("| {number} | {fault} | {} |\n", remedies.join("; "));
    }

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/decisions.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (_, after) = rest.split_once(END).unwrap();
    let generated = format!("{before}{BEGIN}{table}\n{END}{after}");
    expect_test::expect_file![path].assert_eq(&generated);
}
