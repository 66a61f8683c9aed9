use super::*;

/// Attributes the processes of a table with the columns PID, parent, session, user, service and
/// command.
fn owners(table: &str) -> Owners {
    let (mut members, mut commands) = (BTreeMap::new(), BTreeMap::new());
    for line in table.lines() {
        let row: Vec<&str> = line.trim().splitn(6, ' ').collect();
        let number = |at: usize| row[at].parse::<i32>().unwrap();
        let member = Member {
            process: Process {
                pid: number(0),
                parent: number(1),
                session: number(2),
                name: row[5].split(' ').next().unwrap().into(),
                ..Process::default()
            },
            uid: u32::from(row[3] != "root"),
            user: row[3].into(),
            unit: (row[4] != "-").then(|| format!("{}.service", row[4])),
            ..Member::default()
        };
        members.insert(number(0), member);
        commands.insert(number(0), row[5].to_owned());
    }
    let crontab =
        "A=1\n# * * * * * app other\n*/5 * * * * app /opt/sync >/dev/null\n@reboot app /opt/worker";
    let schedules = Schedules {
        entries: crontab::parse("/etc/cron.d/app", crontab),
        timers: [("report.service".into(), "report.timer".into())].into(),
        transient_units: ["run-1.service".into(), "run-2.service".into()].into(),
    };
    attribute::all(members, &schedules, &|pid| commands[&pid].clone())
}

fn check(table: &str, expected: &[&str]) {
    let all = owners(table);
    let jobs = all.jobs.iter().map(|(id, job)| {
        let pids = Vec::from_iter(all.processes_of_job(id).into_iter().map(|p| p.pid));
        format!("{} of {id} from {}: {pids:?}", job.runs, job.source)
    });
    assert_eq!(Vec::from_iter(jobs), expected);
}

#[test]
fn a_job_has_the_descendants_and_orphans_of_its_runs_and_no_namesake() {
    check(
        "2 1 2 root cron cron -f
         3 2 2 root cron CRON
         4 3 4 app cron /bin/sh -c /opt/sync >/dev/null 2>&1
         5 4 4 app cron curl
         6 1 4 app cron gzip
         7 2 2 root - CROND
         8 7 8 app - /opt/sync
         9 1 9 app shop /opt/sync
         10 3 10 app cron other",
        &[
            "2 of (app) /opt/sync from /etc/cron.d/app: [4, 5, 6, 8]",
            "1 of (app) other from cron.service: [10]",
        ],
    );
}

#[test]
fn the_workers_of_one_run_do_not_overlap() {
    check(
        "4 1 3 app report render\n5 1 3 app report render",
        &["1 of (app) render from report.timer: [4, 5]"],
    );
}

#[test]
fn transient_units_are_scheduled_only_if_a_crontab_has_their_command() {
    for (command, expected) in [("/opt/sync", true), ("query", false)] {
        let all = owners(&format!(
            "4 1 4 app run-1 {command}\n5 1 5 app run-2 {command}"
        ));
        let job = all.jobs.values().next().unwrap();
        assert_eq!((job.runs, job.is_scheduled), (2, expected));
    }
}

#[test]
fn daemons_are_no_jobs() {
    check(
        "4 1 4 app cron python3 /opt/worker\n5 1 5 app cron python3 /opt/worker",
        &[],
    );
    check("4 1 4 app run-1 server", &[]);
}

#[test]
fn a_user_cannot_pose_as_cron_or_have_roots_process_signaled() {
    check("4 1 4 app shop cron\n5 4 5 app shop work", &[]);
    check(
        "4 1 4 app cron work\n5 4 4 root cron dpkg",
        &["1 of (app) work from cron.service: [4]"],
    );
}

#[test]
fn jobs_that_differ_only_in_a_secret_stay_apart_and_do_not_show_it() {
    let all = owners("4 1 4 app cron a --password=hunter2\n5 1 5 app cron a --password=hunter3");
    assert_eq!(all.jobs.len(), 2);
    assert!(!format!("{:?}", all.jobs).contains("hunter"));
}
