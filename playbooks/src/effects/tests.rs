use super::*;

#[track_caller]
fn check(line: &str, expected: &str) {
    let describe = |effect: Effect| match effect {
        Effect::Reverse(withdrawal) => {
            format!("Reverse({}: {})", withdrawal.state, withdrawal.object)
        }
        other => format!("{other:?}").replace('"', ""),
    };
    let effects = commands::effects(&commands::split(line)).into_iter();
    let described: Vec<String> = effects.map(describe).collect();
    assert_eq!(described.join(" "), expected, "{line}");
}

#[test]
fn service_control_is_recognised_in_every_spelling() {
    check("systemctl restart shop", "Restart(Unit(shop.service))");
    check(
        "/bin/systemctl --no-block start -- a.timer pg@15.1",
        "Start(Unit(a.timer)) Start(Unit(pg@15.1.service))",
    );
    check("sudo -n service shop stop", "Stop(Unit(shop.service))");
    check("/etc/init.d/shop start", "Start(Unit(shop.service))");
    check("systemctl start ${steps.x.stdout}", "Start(Unknown)");
    check(
        "systemctl unmask shop",
        "Start(Unit(shop.service)) Reconfigure",
    );
    check(
        "runuser -u postgres -- pg_ctl -D /srv start",
        "Start(Service)",
    );
    check(
        "supervisorctl -c /etc/s.conf restart shop",
        "Restart(Supervised([supervisorctl, -c, /etc/s.conf], shop))",
    );
}

#[test]
fn a_signal_stops_resumes_or_does_neither() {
    check("kill 7 8", "Stop(Pids([7, 8]))");
    check("kill -CONT 7", "Resume(Pids([7]))");
    check("kill -s KILL 7", "Stop(Pids([7]))");
    check("pkill -9 shop", "Stop(Named(shop))");
    check("fuser -k -CONT -n tcp 80", "Resume(Unknown)");
    check(
        "systemctl kill --signal=CONT shop",
        "Resume(Unit(shop.service))",
    );
    check("kill -HUP 7", "");
    check("fuser -n tcp 80", "");
    let packed = ["env".to_owned(), "--split-string=kill -TERM 7".to_owned()];
    assert_eq!(
        commands::effects(&packed),
        [Effect::Stop(Target::Pids(vec![7]))]
    );
}

#[test]
fn reversals_are_recognised() {
    check(
        "ip link set dev eth1 up",
        "Reverse(a network interface is down: eth1) Reconfigure",
    );
    check(
        "nsenter --target 1 --mount -- mount /srv",
        "Reverse(a file system is not mounted: /srv) Reconfigure",
    );
    check(
        "nft flush ruleset",
        "Reverse(traffic is blocked: ) Reconfigure",
    );
    check(
        "useradd --system -- shop",
        "Reverse(an account was removed: shop) Reconfigure",
    );
    check("rm --force /run/nologin", "Reverse(logins are closed: )");
    check(
        "networkctl reconfigure eth1",
        "ConfigureLink(eth1) Reconfigure",
    );
    check(
        "find -L /opt/a -maxdepth 0 -exec chmod u+x {} ;",
        "MakeExecutable([/opt/a]) Reconfigure",
    );
    check("chmod 755 /opt/a", "MakeExecutable([/opt/a]) Reconfigure");
    check(
        "find /opt -type f -exec chmod a+x {} ;",
        "MakeExecutable([{}]) Reconfigure",
    );
}

#[test]
fn other_commands_are_not_mistaken_for_them() {
    check("find /opt -type d -exec chmod a+x {} ;", "Reconfigure");
    check("chmod go-x,u+rwX /opt/a", "Reconfigure");
    check("sysctl -q -w a=1", "Reconfigure");
    for line in [
        "systemctl show --property=User -- shop",
        "systemctl reload shop",
        "grep -c mount /var/log/syslog",
        "find / -name kill",
        "timeout 5 find / -name chmod",
        "sysctl -n a",
        "mount",
        "",
    ] {
        check(line, "");
    }
}

#[test]
fn the_commands_in_a_shell_text_count_and_a_script_file_is_opaque() {
    let line = [
        "sh",
        "-ec",
        "if true; then LANG=C systemctl restart 'shop' >/dev/null; fi",
    ];
    let restart = Effect::Restart(Target::Unit("shop.service".into()));
    assert_eq!(commands::effects(&line.map(str::to_owned)), [restart]);
    assert!(commands::is_opaque("/opt/shop/repair") && commands::is_opaque("python3.11"));
    assert!(!commands::is_opaque("/usr/bin/find") && !commands::is_opaque("systemctl"));
}
