use super::*;
use std::collections::BTreeSet;

#[test]
fn names_and_ports_are_unique() {
    let mut names = BTreeSet::new();
    for name in PRODUCTS.iter().flat_map(|entry| entry.names) {
        assert!(names.insert(name), "{name}");
    }
    let mut ports = BTreeSet::new();
    for (port, _) in PRODUCTS.iter().flat_map(|e| e.ports).chain(EXPORTER_PORTS) {
        assert!(ports.insert(port), "{port}");
    }
}

#[test]
fn columns_name_members_of_their_own_row() {
    for product in Product::all() {
        let entry = product.entry();
        let listeners = entry.ports.iter().map(|(_, name)| name);
        let daemons = entry.daemons.iter().map(|(_, name)| name);
        let speakers = entry.protocol.iter().flat_map(|(_, members)| *members);
        for name in listeners
            .chain(daemons)
            .chain(speakers)
            .chain(entry.works_in_data_dir)
        {
            assert_eq!(of_service(name), Some(product), "{name}");
        }
    }
}

#[test]
fn a_unit_name_identifies_the_software() {
    for (unit, name) in [
        ("postgresql@15-main.service", Some("postgresql")),
        ("prometheus-alertmanager.service", Some("alertmanager")),
        ("redis-sentinel.service", Some("redis")),
        ("SQLServer", Some("sql server")),
        ("-ClickHouse-", Some("click house")),
        ("prometheus-node-exporter.service", None),
        ("shop-redis.service", None),
        ("", None),
    ] {
        assert_eq!(name_of_service(unit), name, "{unit}");
    }
}

#[test]
fn a_fact_about_one_member_does_not_apply_to_its_family() {
    assert_eq!(protocol("valkey"), Some(Protocol::Redis));
    assert_eq!(protocol("sentinel"), None);
    assert!(works_in_data_dir("postgresql") && !works_in_data_dir("pgbouncer"));
    assert_eq!(name_of_program("mariadbd"), Some("mariadb"));
    assert_eq!(default_config_file("nginx", "nginx@shop.service"), None);
}

#[test]
fn a_program_that_is_only_named_after_a_product_does_not_run_it() {
    for (name, command, expected) in [
        ("mongo-express", "node /opt/mongo-express/app.js", false),
        (
            "mongo-express",
            "/usr/bin/mongo-express -U mongodb://db",
            false,
        ),
        ("redis-commander", "/usr/local/bin/redis-commander", false),
        ("mongod", "/usr/bin/mongod --config /etc/mongod.conf", true),
        ("apache2", "/usr/sbin/apache2 -k start", true),
        ("varnish", "/usr/sbin/varnishd -F", true),
        ("tomcat10", "/usr/lib/jvm/default-java/bin/java -cp x", true),
        (
            "kafka",
            "java -cp libs/* kafka.Kafka server.properties",
            true,
        ),
        ("rabbitmq-server", "beam.smp -home /var/lib/rabbitmq", true),
        ("alertmanager", "/usr/bin/prometheus-alertmanager", true),
        ("ssh", "sshd: /usr/sbin/sshd -D [listener]", true),
    ] {
        let product = identify(None, [name]).and_then(of_service).unwrap();
        assert_eq!(is_run_by(product, command), expected, "{command}");
    }
    assert_eq!(identify(Some(OTHER), ["mongo-express"]), None);
}
