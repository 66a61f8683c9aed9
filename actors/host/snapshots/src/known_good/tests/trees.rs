//! Code trees, and the data in them.

use super::*;
use crate::known_good::tree::Tree;

fn run(host: &Host, script: &str) {
    let mut shell = std::process::Command::new("sh");
    assert!(
        shell
            .args(["-ec", script])
            .current_dir(host.path(""))
            .status()
            .unwrap()
            .success()
    );
}

/// Returns a tree that its service can write to.
fn recorded(host: &Host) -> Tree {
    for name in [
        "lib/a.py",
        "lib/b.py",
        "page.html",
        "orders.json",
        "shop.sqlite3",
        "uploads/a.js",
        "photos/a.png",
    ] {
        host.write(&format!("app/{name}"), "old");
    }
    let mut tree = Tree::default();
    tree.record(&host.store, &host.path("app"), later().unwrap())
        .unwrap();
    tree
}

#[test]
fn only_what_a_deploy_changed_is_restored() {
    let host = Host::new();
    let tree = recorded(&host);
    run(
        &host,
        "cd app; rm lib/b.py; echo new | tee lib/a.py page.html orders.json shop.sqlite3 uploads/a.js photos/b.php",
    );
    let delta = tree.compare(&host.store, &host.path("app")).unwrap();
    assert_eq!(
        delta.summary,
        "changed: 3 files (lib/a.py, page.html, lib/b.py)"
    );
    assert_eq!(delta.unclear.as_deref(), Some("orders.json"));
}

#[test]
fn what_a_working_service_writes_is_learned_as_data() {
    let host = Host::new();
    let mut tree = recorded(&host);
    run(&host, "cd app; echo new | tee orders.json photos/b.png");
    tree.record(&host.store, &host.path("app"), later().unwrap())
        .unwrap();
    assert_eq!(
        Vec::from_iter(&tree.data),
        ["orders.json", "photos", "shop.sqlite3", "uploads"]
    );
    run(
        &host,
        "cd app; echo newer | tee orders.json photos/a.png lib/a.py",
    );
    let delta = tree.compare(&host.store, &host.path("app")).unwrap();
    assert_eq!((delta.steps.len(), &delta.unclear), (1, &None));
    assert!(
        tree.record(&host.store, &host.path("app"), Timestamp::from_secs(1))
            .is_err(),
        "it is not loaded"
    );
}

#[test]
fn content_is_stored_once_and_beyond_the_budget_only_compared() {
    for (budget, objects) in [(1, 2), (0, 1)] {
        let host = Host::new();
        host.store.objects().set_budget(budget);
        let (tree, root) = (recorded(&host), host.path("app"));
        assert_eq!(
            fs::read_dir(host.path("store/objects")).unwrap().count(),
            objects
        );
        host.write("app/lib/a.py", "newer");
        let delta = tree.compare(&host.store, &root).unwrap();
        assert_eq!(
            (
                delta.steps.len(),
                tree.can_restore(&host.store, &root, &delta)
            ),
            (1, budget > 0)
        );
        assert_eq!(
            tree.gap.is_some_and(|why| why.contains("budget")),
            budget == 0
        );
    }
}

#[test]
fn only_the_contents_of_a_snapshot_outlast_a_collection() {
    let host = Host::new();
    let trees = [(host.path("app"), recorded(&host))].into();
    host.store
        .save(
            &shop(),
            Snapshot {
                trees,
                ..Snapshot::default()
            },
        )
        .unwrap();
    let unused = host.store.objects().put_bytes(b"unused").unwrap();
    run(&host, "touch -d yesterday store/objects/*");
    Store::open(host.path("store")).collect_garbage();
    assert!(
        !host.store.objects().has(&unused)
            && host.store.objects().has(&hale_model::Digest::of(b"old"))
    );
}

#[test]
fn an_account_gets_neither_a_copy_nor_a_restore_through_a_tree_that_it_names() {
    let host = Host::new();
    run(
        &host,
        "mkdir app; echo secret >app/a.py; echo open >app/b.py; chmod 755 . app app/b.py; chmod 600 app/a.py",
    );
    let (mut tree, root) = (Tree::default(), host.path("app"));
    tree.named_by = Control::of_user(54_321);
    tree.record(&host.store, &root, later().unwrap()).unwrap();
    assert_eq!(
        [&b"secret\n"[..], b"open\n"]
            .map(|text| host.store.objects().has(&hale_model::Digest::of(text))),
        [false, true]
    );
    host.write("app/b.py", "corrected");
    assert!(!tree.can_restore(
        &host.store,
        &root,
        &tree.compare(&host.store, &root).unwrap()
    ));
}

#[test]
fn a_tree_holds_no_keys_logins_or_mail_of_its_account() {
    let host = Host::new();
    for name in [".ssh/id_rsa", ".pgpass", "Maildir/new/1", ".bash_history"] {
        host.write(&format!("app/{name}"), "private");
    }
    recorded(&host);
    assert_eq!(
        [&b"private"[..], b"old"]
            .map(|text| host.store.objects().has(&hale_model::Digest::of(text))),
        [false, true]
    );
}

#[test]
fn a_dependency_is_described_by_its_versions() {
    let host = Host::new();
    let install = |version: &str| {
        host.write("app/node_modules/pad/index.js", version);
        host.write(
            "app/node_modules/pad/package.json",
            &json!({"name": "pad", "version": version}).to_string(),
        );
    };
    install("1.9");
    let tree = recorded(&host);
    install("1.10");
    assert_eq!(
        tree.compare(&host.store, &host.path("app"))
            .unwrap()
            .summary,
        "changed: pad from 1.9 to 1.10"
    );
}

#[test]
fn a_migration_of_sqlite_shows_also_in_its_write_ahead_log() {
    for (mode, kind) in [("delete", ""), ("wal", ""), ("wal", "without rowid")] {
        let host = Host::new();
        // The exit leaves the log as a running service has it.
        host.write("run.py", "import os, sqlite3\nc = sqlite3.connect('db')\nc.executescript(open('sql').read())\nos._exit(0)");
        let after = |sql: &str| {
            host.write("sql", sql);
            run(&host, "python3 run.py");
            let open = |name| fs::File::open(host.path(name)).ok();
            data::sqlite::read(open("db").unwrap(), open("db-wal")).unwrap()
        };
        let long = "x".repeat(9000);
        let old = after(&format!(
            "pragma journal_mode = {mode}; create table items (a default '{long}');
            create table schema_migrations (version text primary key) {kind};
            with n(i) as (select 1 union select i + 1 from n limit 2000) insert into schema_migrations select i from n"
        ));
        assert_eq!(
            after("insert into items values (1)").change_since(&old),
            None
        );
        assert!(
            after("alter table items add b")
                .change_since(&old)
                .unwrap()
                .ends_with("schema of items")
        );
        assert_eq!(
            after("insert into schema_migrations values ('15_cents')")
                .change_since(&old)
                .unwrap(),
            "the migration 15_cents has run"
        );
    }
}

/// Returns a recorded clone of `origin`, after `before` has run in the origin.
fn cloned(host: &Host, before: &str) -> Tree {
    run(
        host,
        &format!(
            "git init -q origin; cd origin; mkdir jobs; echo 1 | tee app.py jobs/bill.py run.sh; chmod +x run.sh
            git config user.name a; git config user.email a@example.net
            git add -A; git commit -qm 1; {before}
            cd ..; git clone -q origin app"
        ),
    );
    let mut tree = Tree::default();
    tree.record(&host.store, &host.path("app"), later().unwrap())
        .unwrap();
    tree
}

/// Returns the delta after a commit has been made and pulled.
fn pulled(host: &Host, tree: &Tree, commit: &str) -> Arc<tree::Delta> {
    let script = format!("cd origin; {commit}; git add -A; git commit -qm 2; cd ../app");
    run(
        host,
        &format!("{script}; git -c user.name=a -c user.email=a@example.net pull -q --autostash"),
    );
    tree.compare(&host.store, &host.path("app")).unwrap()
}

fn own_steps(delta: &tree::Delta) -> Vec<&str> {
    let names = delta.steps.iter().map(|step| step.name.as_str());
    names.filter(|name| !name.starts_with(".git/")).collect()
}

#[test]
fn a_pull_goes_back_without_an_uncommitted_fix() {
    let host = Host::new();
    let tree = cloned(&host, "true");
    run(&host, "echo fixed >app/jobs/bill.py; sleep 0.02");
    let delta = pulled(&host, &tree, "echo 2 >app.py");
    assert_eq!(own_steps(&delta), ["app.py"]);
    assert_eq!(delta.context.kept, ["jobs/bill.py"]);
    assert_eq!(
        (&delta.context.entanglement, &delta.context.withdrawal),
        (&None, &None)
    );
}

#[test]
fn an_uncommitted_fix_in_a_pulled_file_is_named() {
    let host = Host::new();
    let tree = cloned(&host, "seq 20 >app.py; git commit -qam long");
    run(&host, "sed -i 1s/1/fixed/ app/app.py");
    let delta = pulled(&host, &tree, "echo 21 >>app.py");
    assert_eq!(
        delta.context.entanglement.as_deref(),
        Some("it cannot keep the uncommitted changes of app.py")
    );
}

#[test]
fn a_committed_mode_goes_back_too_and_a_lost_execute_bit_is_a_withdrawal() {
    for (change, is_withdrawal) in [("chmod -x run.sh", true), ("chmod +x app.py", false)] {
        let host = Host::new();
        let tree = cloned(&host, "true");
        let delta = pulled(&host, &tree, change);
        assert_eq!(own_steps(&delta), [&change[9..]]);
        assert_eq!(delta.context.withdrawal.is_some(), is_withdrawal);
    }
}

#[test]
fn a_reset_to_an_older_commit_is_a_withdrawal() {
    let host = Host::new();
    let tree = cloned(&host, "echo 2 >app.py; git commit -qam 2");
    run(&host, "cd app; git reset -q --hard $(git rev-parse HEAD~1)");
    let delta = tree.compare(&host.store, &host.path("app")).unwrap();
    assert!(
        delta
            .context
            .withdrawal
            .as_ref()
            .unwrap()
            .contains("rolled back")
    );
}

#[test]
fn a_split_index_is_not_taken_for_the_whole_commit() {
    let host = Host::new();
    let tree = cloned(&host, "true");
    run(&host, "git -C app config core.splitIndex true");
    let delta = pulled(&host, &tree, "echo 2 | tee app.py README");
    assert_eq!(own_steps(&delta), ["README", "app.py"]);
    assert!(delta.obstacle.as_ref().unwrap().contains("Git index"));
}

#[test]
fn the_tree_of_an_application_is_its_checkout_at_any_depth() {
    for (deep, expected) in [("a/b/c/d", "app"), ("build/b/c/d", "app/build/b/c/d")] {
        let host = Host::new();
        cloned(
            &host,
            "mkdir -p a/b/c/d; touch a/b/c/d/x.py; git add -A; git commit -qm deep",
        );
        host.write(&format!("app/{deep}/package.json"), "{}");

        let mut state = Snapshot::default();
        let directory = host.path(&format!("app/{deep}"));
        (state.sources).add(directory, sources::Role::CodeDirectory, &Control::default());
        let roots = tree::roots(&state, &[], &[]);
        assert_eq!(Vec::from_iter(roots.into_keys()), [host.path(expected)]);
    }
}

#[test]
fn a_recorded_database_is_read_however_many_files_precede_it() {
    let host = Host::new();
    let database = host.path("app/store/z/orders");
    fs::create_dir_all(database.parent().unwrap()).unwrap();
    fs::write(&database, include_bytes!("../data/seed.sqlite3")).unwrap();

    let mut known = Snapshot::default();
    let tree = known.trees.entry(host.path("app")).or_default();
    tree.data.insert("store".into());
    let before = data::files::schemas(&known);
    let name = database.display().to_string();
    assert!(before[&name].is_ok());

    for n in 0..400 {
        host.write(&format!("app/store/page-{n}"), "text");
    }
    assert!(data::files::schemas(&known).is_empty());
    let digest = host.store.objects().put_json(&()).unwrap();
    known.databases.schemas.insert(name, digest);
    assert_eq!(data::files::schemas(&known), before);

    fs::remove_file(database).unwrap();
    assert!(data::files::schemas(&known).is_empty());
}
