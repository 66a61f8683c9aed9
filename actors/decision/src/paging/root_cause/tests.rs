//! Which failure a dependent joins.

use super::*;
use hale_model::Timestamp;

fn failure(n: i64, lasted: u64) -> Failure {
    let id = IncidentId::at(Timestamp::from_secs(n), 0);
    let root = Root {
        kind: RootKind::Incident,
        host: None,
        service: None,
        incident: Some(id.clone()),
        title: String::new(),
        key: n.to_string(),
    };
    Failure {
        service: "shop".parse().ok(),
        root,
        path: vec![id],
        lasted: Duration::from_secs(lasted),
        is_down: true,
        is_paged: false,
        resources: vec![],
        is_in_cycle: false,
        is_guess: false,
    }
}

fn unnamed(others: impl IntoIterator<Item = Upstream>) -> Upstreams {
    Upstreams {
        others: others.into_iter().collect(),
        ..Upstreams::default()
    }
}

fn down(kind: RootKind, key: &str, lasted: u64) -> Upstream {
    let root = Root {
        kind,
        incident: None,
        key: key.into(),
        ..failure(9, 0).root
    };
    Upstream::Down(root, Duration::from_secs(lasted))
}

/// Returns the link of incident `n`, which has lasted 5 s.
fn link_of(n: i64, blame: &Blame, link: Option<&Link>, upstreams: &Upstreams) -> Option<Link> {
    let own = failure(n, 5);
    let dependent = Dependent {
        is_proxy: false,
        id: &own.path[0],
        own: &own,
        blame,
        link,
    };
    dependent.find(&[], upstreams)
}

fn find(own: &Failure, blame: &Blame, link: Option<&Link>, other: Failure) -> Option<Link> {
    let dependent = Dependent {
        is_proxy: false,
        id: &own.path[0],
        own,
        blame,
        link,
    };
    match other.service {
        Some(_) => dependent.find(&[], &unnamed([Upstream::Failing(other)])),
        None => dependent.find(&[other], &Upstreams::default()),
    }
}

#[test]
fn a_dependent_with_a_cause_of_its_own_has_no_root() {
    for (blame, lasted, is_down, expected) in [
        (Blame::Unknown, 12, true, true),
        (Blame::Own, 12, true, false),
        (Blame::Unknown, 45, true, false),
        (Blame::Unknown, 12, false, false),
        (Blame::Dependency(None), 45, false, true),
    ] {
        let other = Failure {
            is_down,
            ..failure(1, 10)
        };
        let link = find(&failure(0, lasted), &blame, None, other);
        assert_eq!(link.is_some(), expected, "{blame:?} {lasted} {is_down}");
    }
}

#[test]
fn a_full_disk_explains_only_a_service_that_writes_to_it() {
    for (path, lasted, expected) in [
        ("/data/wal", 20, Some(false)),
        ("/data/wal", 900, Some(true)),
        ("/database", 20, None),
    ] {
        let disk = Failure {
            service: None,
            is_down: false,
            resources: vec!["disk:/data".into()],
            ..failure(1, lasted)
        };
        let link = find(&failure(0, 5), &Blame::Disk(Some(path.into())), None, disk);
        assert_eq!(link.map(|link| link.is_worse), expected);
    }
}

#[test]
fn a_cycle_settles_on_its_oldest_incident() {
    for size in 2..6 {
        let mut links: Vec<Option<Link>> = vec![None; size];
        for _ in 0..20 {
            links = Vec::from_iter((0..size).map(|n| {
                let next = (n + 1) % size;
                let mut other = failure(next as i64, 5);
                if let Some(link) = links[next].clone() {
                    other.root = link.root;
                    other.path.extend(link.path);
                }
                find(
                    &failure(n as i64, 5),
                    &Blame::Unknown,
                    links[n].as_ref(),
                    other,
                )
            }));
        }
        assert_eq!(links.remove(0), None);
        assert!(links.into_iter().all(|link| link.unwrap().root.key == "0"));
    }
}

#[test]
fn a_dependency_that_the_service_has_worked_without_does_not_explain_its_failure() {
    for (lasted, blame, expected) in [
        (15, Blame::Unknown, true),
        (60, Blame::Unknown, false),
        (200, Blame::Unknown, false),
        (200, Blame::Dependency(Some("pay:443".into())), false),
        (60, Blame::Dependency(None), true),
        (200, Blame::Dependency(None), false),
    ] {
        let failing = Upstream::Failing(failure(1, lasted));
        for upstream in [failing, down(RootKind::HostDown, "host", lasted)] {
            let link = link_of(0, &blame, None, &unnamed([upstream]));
            assert_eq!(link.is_some(), expected, "{lasted} {blame:?}");
        }
    }
}

#[test]
fn the_address_that_was_measured_outranks_a_dependency_that_still_serves() {
    let blame = Blame::Dependency(Some("pay:443".into()));
    let near_limit = Upstream::Failing(Failure {
        is_down: false,
        ..failure(1, 10)
    });
    let key_for = |named: Upstream| {
        let upstreams = Upstreams {
            named: vec![named],
            ..unnamed([near_limit.clone()])
        };
        link_of(0, &blame, None, &upstreams).unwrap().root.key
    };
    assert_eq!(key_for(down(RootKind::Outside, "pay", 0)), "pay");
    assert_eq!(key_for(Upstream::Failing(failure(2, 7200))), "2");
}

#[test]
fn of_two_failing_dependencies_it_keeps_the_first_until_that_recovers() {
    let mut link = None;
    for (failing, expected) in [(&[2][..], "2"), (&[1, 2], "2"), (&[1], "1")] {
        let upstreams = unnamed(failing.iter().map(|n| Upstream::Failing(failure(*n, 5))));
        link = link_of(0, &Blame::Unknown, link.as_ref(), &upstreams);
        assert_eq!(link.as_ref().unwrap().root.key, expected);
    }
}

#[test]
fn a_cycle_gives_way_to_a_failure_behind_it() {
    // Services 0 and 1 need each other, and 1 needs the database 2, whose incident shows late.
    let mut states: [(Option<Link>, bool); 2] = Default::default();
    for round in 0..12 {
        let n = 1 - round % 2;
        let mut other = failure(1 - n as i64, 5);
        let (link, is_in_cycle) = states[1 - n].clone();
        other.is_in_cycle = is_in_cycle;
        if let Some(link) = link {
            (other.root, other.is_in_cycle) = (link.root, link.is_in_cycle);
            other.path.extend(link.path);
        }
        let database = (n == 1 && round > 4).then(|| failure(2, 5));
        let upstreams = unnamed([other].into_iter().chain(database).map(Upstream::Failing));
        let link = link_of(n as i64, &Blame::Unknown, states[n].0.as_ref(), &upstreams);
        states[n] = (link, upstreams.lead_back_to(&failure(n as i64, 5).path[0]));
    }
    assert_eq!(states.map(|(link, _)| link.unwrap().root.key), ["2", "2"]);
}

#[test]
fn an_error_without_an_address_is_a_guess_while_a_replica_works() {
    let lost = failure(1, 15);
    for working in [vec![], Vec::from_iter(lost.service.clone())] {
        let upstreams = Upstreams {
            working,
            ..unnamed([Upstream::Failing(lost.clone())])
        };
        let link = link_of(0, &Blame::Dependency(None), None, &upstreams).unwrap();
        assert_eq!(link.is_guess, !upstreams.working.is_empty());
    }
}

#[test]
fn a_failure_behind_another_service_is_shared_only_as_a_guess_and_hides_no_other_fault() {
    let behind = |lasted| Upstreams {
        indirect: vec![Upstream::Failing(failure(1, lasted))],
        ..Upstreams::default()
    };
    let link = link_of(0, &Blame::Unknown, None, &behind(8)).unwrap();
    assert!(link.is_guess && link.root.key == "1");

    // A proxy's link to its own upstream would be measured, and a window would then hold its page.
    let own = failure(0, 5);
    let proxy = Dependent {
        is_proxy: true,
        id: &own.path[0],
        own: &own,
        blame: &Blame::Unknown,
        link: None,
    };
    assert!(proxy.find(&[], &behind(40)).unwrap().is_guess);

    // It has worked for long without that service, or has a cause of its own.
    assert_eq!(proxy.find(&[], &behind(600)), None);
    assert_eq!(link_of(0, &Blame::Own, None, &behind(8)), None);
}
