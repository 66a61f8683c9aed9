use super::*;
use hale_model::ServiceName;

const LINK: &str = "/srv/shop/current";
const ENV: &str = "/etc/shop/env";
const CONF: &str = "/etc/shop/shop.conf";
const NO_MODULE: &str = "ModuleNotFoundError: No module named 'rates'";

fn suspect(part: Part, subject: &str) -> Suspect {
    let change = Change {
        service: ServiceName::new("shop").unwrap(),
        at: Timestamp::from_secs(100),
        part,
        kind: Kind::Modified,
        state: State::Unverified,
        subject: subject.into(),
        summary: String::new(),
        diff: None,
        evidence: None,
        rejected_at: None,
    };
    Suspect {
        change,
        aliases: vec![],
        edit: None,
        modules: Modules::default(),
        locks_out: false,
    }
}

fn release() -> Suspect {
    suspect(Part::Release, LINK)
}

fn edited(path: &str, old: &str, new: &str) -> Suspect {
    let part = if path == ENV {
        Part::Definition
    } else {
        Part::Configuration
    };
    Suspect {
        edit: Some(Edit::between(old, new, &["5432".to_owned()].into())),
        ..suspect(part, path)
    }
}

fn unrelated() -> Suspect {
    edited(CONF, "level = info", "level = error")
}

fn in_state(state: State, mut suspect: Suspect) -> Suspect {
    suspect.change.state = state;
    suspect
}

fn fault(cause: Cause, error: &str) -> Fault {
    let errors = vec![(Timestamp::from_secs(101), error.into())];
    Fault {
        cause,
        errors,
        is_failing: true,
        ..Fault::default()
    }
}

#[track_caller]
fn check(suspects: &[Suspect], fault: &Fault, expected: &str) {
    let word = |tie: Option<Tie>| match tie {
        None => "-",
        Some(tie) if tie.doubt.is_some() => "doubted",
        Some(tie) if tie.is_tested => "tested",
        Some(_) => "tied",
    };
    let words = Vec::from_iter(ties(suspects, fault).into_iter().map(word));
    assert_eq!(words.join(" "), expected, "{fault:?}");
}

#[test]
fn a_release_that_never_worked_is_tied_whatever_its_error_says() {
    for (cause, error) in [
        (Cause::MissingFile, NO_MODULE),
        (Cause::CrashLoop, "panic: assignment to entry in nil map"),
        (Cause::Erroring, "Fehler 17"),
    ] {
        check(&[release()], &fault(cause, error), "tied");
        check(
            &[in_state(State::Pending, release())],
            &fault(cause, error),
            "-",
        );
    }
}

#[test]
fn an_independent_cause_clears_a_deploy() {
    let deploy = [release(), unrelated()];
    for (cause, error) in [
        (Cause::DependencyDown, "error: db:5432: Connection refused"),
        (
            Cause::CrashLoop,
            "/srv/shop/current/shop: Connection refused",
        ),
        (
            Cause::DiskFull,
            "/srv/shop/current/a: No space left on device",
        ),
        (
            Cause::PortInUse,
            "/srv/shop/current/shop: Address already in use",
        ),
    ] {
        check(&deploy, &fault(cause, error), "- -");
    }
    let silent = fault(Cause::Erroring, "error");
    check(
        &deploy,
        &Fault {
            has_lost_peer: true,
            ..silent.clone()
        },
        "- -",
    );
    check(
        &deploy,
        &Fault {
            is_isolated: true,
            ..silent.clone()
        },
        "- -",
    );
    check(&[release(), suspect(Part::Mount, "/srv")], &silent, "- -");
}

#[test]
fn an_error_that_cites_a_new_value_or_a_lost_name_ties_only_that_edit() {
    for (old, new, error) in [
        ("DB=db1", "DB=db-2.lan", "lookup db-2.lan: no such host"),
        (
            "U=http://a:81/x",
            "U=http://a:9091/x",
            "upstream: \"http://a:9091/\"",
        ),
        ("POOL=5", "POOL=five", "ValueError: invalid literal: 'five'"),
        ("A=1\nAPI_URL=x", "A=1", "KeyError: 'API_URL'"),
    ] {
        let all = [release(), edited(ENV, old, new), unrelated()];
        check(&all, &fault(Cause::Erroring, error), "- tied -");
    }
}

#[test]
fn a_refused_connection_is_tied_only_to_an_edit_of_an_address() {
    let refused = fault(Cause::DependencyDown, "[Errno 111] Connection refused");
    check(
        &[edited(ENV, "DB_PORT=5432", "DB_PORT=5433")],
        &refused,
        "tied",
    );
    check(
        &[edited(ENV, "DB_HOST=a", "DB_HOST=b")],
        &refused,
        "doubted",
    );
    check(&[edited(ENV, "LIMIT=5432", "LIMIT=111")], &refused, "-");
}

#[test]
fn a_release_takes_along_only_what_its_predecessor_needs() {
    let renamed = edited(ENV, "DB=a", "DATABASE=a");
    let all = [release(), renamed, unrelated()];
    check(&all, &fault(Cause::MissingFile, NO_MODULE), "tied tied -");
    check(&all[..2], &fault(Cause::Erroring, "error"), "tied tied");
    check(
        &all,
        &fault(Cause::Erroring, "error"),
        "doubted doubted doubted",
    );
}

#[test]
fn the_only_edit_is_tied_unless_it_is_a_comment_or_followed_the_fault() {
    let mut looping = fault(Cause::CrashLoop, "error");
    check(&[edited(CONF, "a 1\n", "# why\na 1\n")], &looping, "-");
    check(&[unrelated()], &looping, "tied");
    looping.began_at = Some(Timestamp::from_secs(10));
    check(&[unrelated()], &looping, "doubted");
}

#[test]
fn a_good_release_needs_a_failed_restart_a_pointer_and_a_person() {
    let good = [in_state(State::Good, release())];
    let mut later = fault(Cause::CrashLoop, "KeyError: 'price'");
    later.was_restarted = true;
    check(&good, &later, "-");
    later.frames = vec!["  File \"/srv/shop/current/shop.py\", line 3".into()];
    check(&good, &later, "doubted");
    later.was_restarted = false;
    check(&good, &later, "-");
}

#[test]
fn the_test_ties_the_file_that_it_names_unless_it_blames_the_host() {
    let all = [unrelated(), edited("/etc/shop/b.conf", "a 1;", "a 1")];
    for (output, expected) in [
        ("unexpected end in /etc/shop/b.conf:3", "- tested"),
        ("unexpected end in /etc/shop/b.conf.in:3", "tested tested"),
        (
            "/etc/shop/b.conf:3: /a.pem: No such file or directory",
            "- -",
        ),
    ] {
        check(
            &all,
            &Fault {
                rejection: Some(output.into()),
                ..Fault::default()
            },
            expected,
        );
    }
}

#[test]
fn a_key_takes_along_only_its_certificate() {
    let mismatch = Fault {
        rejection: Some("/ssl/private/a.key: key values mismatch".into()),
        ..Fault::default()
    };
    for (other, expected) in [
        ("/ssl/private/chain.pem", "tested tied"),
        ("/ssl/certs/a.pem", "tested tied"),
        ("/ssl/certs/b.pem", "tested -"),
        ("/ssl/private/b.key", "tested -"),
        ("/ssl/private/a.conf", "tested -"),
    ] {
        let all = ["/ssl/private/a.key", other].map(|path| suspect(Part::Configuration, path));
        check(&all, &mismatch, expected);
    }
}

#[test]
fn an_addition_that_is_not_loaded_is_not_blamed_for_its_absence() {
    let added = |state| {
        [in_state(
            state,
            edited(CONF, "queue a", "queue a\nqueue mail"),
        )]
    };
    let absent = fault(Cause::Erroring, "error: no queue 'mail'");
    check(&added(State::Pending), &absent, "-");
    check(&added(State::Unverified), &absent, "tied");
    let read = fault(Cause::Erroring, "error in /etc/shop/shop.conf:2");
    check(&added(State::Pending), &read, "tied");
}

#[test]
fn permissions_are_tied_only_by_a_denial_at_or_below_their_path() {
    let all = [suspect(Part::Permissions, "/var/log/shop")];
    for (error, expected) in [
        ("/var/log/shop/a.log: Permission denied", "tied"),
        ("/var/log/shop2/a.log: Permission denied", "-"),
        ("Cannot open the log: Permission denied", "doubted"),
        ("error, see /var/log/shop/a.log", "-"),
    ] {
        check(&all, &fault(Cause::PermissionDenied, error), expected);
    }
}

#[test]
fn a_missing_directory_is_named_by_any_error_and_in_any_spelling() {
    let gone = || suspect(Part::Directory, "/run/spool");
    let failed = "error: bind on unix socket: No such file or directory";
    for (more, expected) in [
        ("error: is another server on /run/spool/a.sock?", "tied"),
        ("error: cannot serve unix:///run/spool/a.sock", "tied"),
        ("error: cannot serve /var/run/spool/a.sock", "tied"),
        ("error: cannot serve /srv/run/spool/a.sock", "doubted"),
        ("error: giving up", "doubted"),
    ] {
        let mut fault = fault(Cause::MissingFile, failed);
        fault.errors.push((Timestamp::from_secs(101), more.into()));
        check(&[gone()], &fault, expected);
        check(&[gone(), release()], &fault, "doubted -");
    }
}

#[test]
fn new_values_are_masked_and_names_are_not() {
    let edit = Edit::between("", "PEPPER=x9/k2", &Default::default());
    assert_eq!(edit.mask("bad PEPPER 'x9/k2'."), "bad PEPPER '***/***'.");
    let edit = Edit::between("", "SETTINGS=shop.live", &Default::default());
    assert_eq!(
        edit.mask("é shop.live: No module named 'shop.live'"),
        "é ***: No module named 'shop.live'"
    );
}
