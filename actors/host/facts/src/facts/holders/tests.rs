use super::connections::Load;
use super::limits::Scope;
use super::share::Shortage;
use super::*;
use hale_host::files::usage;
use hale_host::owners::{Member, Owners};
use hale_host::proc::Process;
use hale_host::sockets;

/// The PID, user, service and command of each process. The PIDs are negative, so that none is that
/// of the test.
const PROCESSES: [(i32, &str, &str, &str); 5] = [
    (-2, "app", "cron", "/opt/sync"),
    (-3, "app", "cron", "/opt/sync"),
    (-4, "app", "shop", "python3"),
    (-5, "root", "nginx", "nginx"),
    (-6, "root", "db", "db"),
];

fn owners() -> Owners {
    let member = |(pid, user, service, command): (i32, &str, &str, &str)| Member {
        process: Process {
            pid,
            parent: 1,
            session: -pid,
            name: command.into(),
            ..Process::default()
        },
        uid: u32::from(user != "root"),
        user: user.into(),
        unit: Some(format!("{service}.service")),
        ..Member::default()
    };
    let members = PROCESSES.map(|row| (row.0, member(row)));
    let commands = std::collections::BTreeMap::from(PROCESSES.map(|row| (row.0, row.3)));
    let crontab = "*/5 * * * * app /opt/sync >/dev/null";
    Owners::with_crontab(members.into(), "/etc/cron.d/app", crontab, &|pid| {
        commands[&pid].into()
    })
}

fn texts(holders: &[Holder]) -> Vec<&str> {
    holders.iter().map(|holder| holder.text.as_str()).collect()
}

/// Returns the sockets of lines that are each repeated, with `#` replaced by a counter.
fn listed(lines: &[(u8, &str)]) -> Vec<Connection> {
    let mut all = vec![];
    for (count, line) in lines {
        all.extend(
            (0..*count).map(|n| sockets::parse(&line.replace('#', &n.to_string())).unwrap()),
        );
    }
    all
}

#[test]
fn the_clients_of_a_server_that_refuses_the_node_are_counted_by_their_sockets() {
    let all = listed(&[
        (
            1,
            r#"tcp LISTEN 0 9 0.0.0.0:7001 0.0.0.0:* users:(("db",pid=-6,fd=3))"#,
        ),
        (
            1,
            r#"u_str LISTEN 0 9 /run/db 9 * 0 users:(("db",pid=-6,fd=4))"#,
        ),
        (4, "tcp ESTAB 0 0 127.0.0.1:7001 127.0.0.1:4000#"),
        (
            4,
            r#"tcp ESTAB 0 0 127.0.0.1:4000# 127.0.0.1:7001 users:(("sync",pid=-2,fd=3))"#,
        ),
        (4, "u_str ESTAB 0 0 /run/db 1# * 2#"),
        (
            4,
            r#"u_str ESTAB 0 0 * 2# * 1# users:(("sync",pid=-3,fd=3))"#,
        ),
        (2, "tcp ESTAB 0 0 10.0.0.1:7001 10.0.0.9:4000#"),
        (9, "tcp ESTAB 0 0 10.0.0.1:7002 10.0.0.8:4000#"),
    ]);
    let load = Load {
        port: 7001,
        ..Load::default()
    };
    let items = load.holders("db", [].into(), &all, &owners());
    assert_eq!(
        texts(&items),
        [
            "the job /opt/sync (/etc/cron.d/app, 2 runs at once) holds 8 (80 %) of the 10 \
             connections to db, which is full",
            "the client 10.0.0.9 holds 2 (20 %) of the 10 connections to db, which is full",
        ]
    );
    let holders = Holders {
        items,
        ..Holders::default()
    };
    assert_eq!(holders.consumers()[0].name, "overlapping_job:/opt/sync");
}

#[test]
fn overlapping_runs_explain_a_remote_shortage_only_with_a_large_share() {
    let all = listed(&[(
        5,
        r#"tcp ESTAB 0 0 10.0.0.1:4000# 10.0.0.2:7001 users:(("sync",pid=-2,fd=3))"#,
    )]);
    let kind = |limit: u64| {
        let load = Load {
            port: 7001,
            limit,
            ..Load::default()
        };
        load.holders("db", [].into(), &all, &owners())
            .pop()
            .map(|holder| holder.kind)
    };
    assert_eq!(
        [20, 40, 100].map(kind),
        [Some(Kind::OverlappingJob), Some(Kind::Job), None]
    );
}

#[test]
fn a_roles_limit_covers_only_its_own_backends() {
    let load = Load {
        user: Some("shop".into()),
        ..Load::default()
    };
    assert!(load.covers("postgres: 15/main: shop orders ::1(4000) idle"));
    assert!(!load.covers("postgres: blog shop [local] idle"));
}

#[test]
fn the_client_behind_a_proxy_is_named_and_idle_connections_do_not_count() {
    let all = listed(&[
        (
            1,
            r#"tcp LISTEN 0 9 *:443 *:* users:(("nginx",pid=-5,fd=3))"#,
        ),
        (
            1,
            r#"u_str LISTEN 0 9 /run/shop 9 * 0 users:(("python3",pid=-4,fd=4))"#,
        ),
        (2, "u_str ESTAB 0 0 /run/shop 1# * 2#"),
        (
            2,
            r#"u_str ESTAB 0 0 * 2# * 1# users:(("nginx",pid=-5,fd=3))"#,
        ),
        (
            6,
            "tcp ESTAB 0 0 10.0.0.1:443 10.0.0.7:4000# bytes_sent:9 lastsnd:900 lastrcv:800",
        ),
        (2, "tcp ESTAB 0 0 10.0.0.1:443 10.0.0.8:4000#"),
        (
            9,
            "tcp ESTAB 0 0 10.0.0.1:443 10.0.0.9:4000# bytes_sent:9 lastsnd:800 lastrcv:900",
        ),
    ]);
    assert_eq!(
        texts(&workers::occupants("shop", &[-4].into(), &all, &owners())),
        ["the client 10.0.0.7 holds 6 (75 %) of the 8 open requests at nginx, in front of shop"]
    );
}

#[test]
fn processes_count_together_within_the_scope_of_a_limit() {
    let mut all = owners();
    for member in all.members.values_mut() {
        (member.anonymous_bytes, member.shared_bytes) = (30, 5);
        member.group = ["/a.slice2/b", "/a.slice/b"][member.uid as usize].into();
    }
    let amounts = |resource: &'static str, total: u64, scope: Scope| {
        let shortage = Shortage {
            resource,
            total,
            label: String::new(),
        };
        Vec::from_iter(
            limits::within(&shortage, &scope, &all)
                .into_iter()
                .map(|h| h.amount),
        )
    };
    assert_eq!(
        amounts("memory", 100, Scope::Group("/a.slice".into())),
        [65, 35]
    );
    assert_eq!(amounts("processes", 3, Scope::User(1)), [2, 1]);
    assert!(amounts("processes", 5, Scope::User(1)).is_empty());
}

#[test]
fn space_is_held_by_a_large_file_and_inodes_by_a_tree_of_small_directories() {
    let root = tempfile::tempdir().unwrap();
    crate::facts::test_files::create(root.path(), "export/all.csv", &vec![1; 1 << 20], 0);
    for n in 0..40 {
        crate::facts::test_files::create(root.path(), &format!("spool/job{n}/state"), b"", 0);
    }
    let budget = usage::Budget {
        entries: 1000,
        time: Duration::from_secs(600),
    };
    let walked = usage::walk(&[root.path().to_owned()], budget);
    for (by_inodes, expected) in [(false, "export/all.csv"), (true, "spool")] {
        let places = storage::largest(&walked.directories, by_inodes).into_iter();
        assert_eq!(
            Vec::from_iter(places.map(|p| p.path)),
            [root.path().join(expected)]
        );
    }
}

#[test]
fn a_file_that_was_written_recently_is_a_place_beside_larger_old_ones() {
    let root = tempfile::tempdir().unwrap();
    let create = crate::facts::test_files::create;
    create(root.path(), "uploads/film.mp4", &vec![1; 4 << 20], 1);
    create(root.path(), "shop/debug.out", &vec![1; 256 << 10], 0);
    create(root.path(), "export/done.csv", &vec![1; 384 << 10], 0);
    let budget = usage::Budget {
        entries: 1000,
        time: Duration::from_secs(600),
    };
    let walked = usage::walk(&[root.path().to_owned()], budget).directories;
    let mut places = storage::largest(&walked, false);
    assert_eq!(places.len(), 1);

    // It counts by its share of the disk, before a larger one that is closed, and only once.
    let is_open = |file: &std::path::Path| file.ends_with("debug.out");
    assert_eq!(
        storage::growing(&walked, 8 << 20, is_open, &mut places),
        None
    );
    for _ in 0..2 {
        let growing = storage::growing(&walked, 2 << 20, is_open, &mut places);
        assert_eq!(growing, Some(root.path().join("shop/debug.out")));
        assert_eq!(places.len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_resource_that_hangs_is_reported_as_unknown() {
    let found = examine("disks", Box::pin(std::future::pending())).await;
    assert_eq!(
        Holders::of(vec![Ok(vec![]), found]),
        Err(ReadError::TimedOut("disks: timed out".into()))
    );
}

#[test]
fn a_slice_is_below_those_that_its_name_begins_with() {
    let slices = ["system.slice", "system-getty.slice", "-.slice", ""];
    let groups = ["/system.slice", "/system.slice/system-getty.slice", "", ""];
    assert_eq!(slices.map(super::limits::group_of_slice), groups);
}
