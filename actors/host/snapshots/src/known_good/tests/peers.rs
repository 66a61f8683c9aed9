//! Comparisons of real files. Each host is a directory that bears its name.

use super::*;
use crate::profile::{Peers, Profile, Profiler, Subject};
use hale_model::Digest;

const SECRET: &str = "tr0ub4dor";

impl Host {
    /// Creates a host with a file and a variable that are its own.
    fn member(number: u32) -> Self {
        let host = Self::new();
        host.write("etc/d/id.conf", &format!("id {number}\n"));
        host.write("etc/d/pool.conf", "size 5\n");
        host.write(
            "etc/shop.env",
            &format!("NODE={number}\nDB_PASSWORD={SECRET}\n"),
        );
        host
    }

    fn profiler(&self, key: u8) -> Profiler {
        let host = layout::name(self.directory.path()).parse().unwrap();
        Profiler {
            host,
            key: [key; 32],
        }
    }

    fn profile(&self, key: u8) -> Profile {
        self.record(later(), None);
        self.profiler(key).known_good(&self.store, &shop()).unwrap()
    }

    async fn against(&self, healthy: &[Host]) -> Vec<String> {
        let profiles = healthy.iter().map(|host| host.profile(1)).collect();
        let peers = Peers {
            profiles,
            is_sample: false,
        };
        let subject = Subject {
            target: self.target(),
            latest: self.store.latest(&shop()).unwrap().map(|old| (shop(), old)),
            ..Subject::default()
        };
        let found = Box::pin(self.profiler(1).compare(self.store.clone(), subject, peers))
            .await
            .unwrap();
        let (root, name) = (self.path(""), layout::name(self.directory.path()));
        let shorten = |text: &str| {
            text.replace(root.to_str().unwrap(), "")
                .replace(name, "web-3")
        };
        found.iter().map(|found| shorten(&found.summary)).collect()
    }
}

#[tokio::test]
async fn a_host_without_a_snapshot_differs_only_in_what_the_healthy_ones_share() {
    let (healthy, own) = ([1, 2].map(Host::member), Host::member(3));
    assert_eq!(own.against(&healthy).await, [""; 0]);
    own.write("releases/42/shop.py", "import b\n");
    own.link("current", "./releases/42/");
    own.write("etc/shop.env", "DB_PASSWORD=other\nDEBUG=1\n");
    own.write("etc/shop.conf", "port 81\ninclude d/*.conf\n");
    fs::rename(own.path("etc/d/pool.conf"), own.path("etc/d/z.conf")).unwrap();
    assert_eq!(
        own.against(&healthy).await,
        [
            "web-3 runs release 42; the 2 healthy hosts run 41",
            "DB_PASSWORD in etc/shop.env on web-3 differs from that on the 2 healthy hosts",
            "web-3 sets DEBUG in etc/shop.env, unlike the 2 healthy hosts",
            "web-3 does not set NODE in etc/shop.env, unlike the 2 healthy hosts",
            "web-3 lacks etc/d/pool.conf, unlike the 2 healthy hosts",
            "web-3 uses etc/d/z.conf, unlike the 2 healthy hosts",
            "etc/shop.conf on web-3 differs from that on the 2 healthy hosts",
        ]
    );
    assert_eq!(own.against(&[]).await, [""; 0]);
}

#[tokio::test]
async fn names_that_differ_on_every_host_are_no_difference() {
    let hosts = [1, 2, 3].map(|number| {
        let host = Host::member(number);
        host.write(&format!("etc/d/shard{number}.conf"), "on\n");
        host.write(&format!("releases/{number}/shop.py"), "import a\n");
        host.link("current", &format!("releases/{number}"));
        host
    });
    hosts[2].write("releases/3/shop.py", "import b\n");
    assert_eq!(
        hosts[2].against(&hosts[..2]).await,
        ["current/shop.py on web-3 differs from that on the 2 healthy hosts"]
    );
}

#[tokio::test]
async fn one_healthy_host_counts_for_the_files_that_the_failing_one_once_shared() {
    let (healthy, own) = ([Host::member(1)], Host::member(3));
    assert_eq!(own.against(&healthy).await, [""; 0]);
    own.record(later(), None);
    own.write("etc/d/pool.conf", "size 0\n");
    assert_eq!(
        own.against(&healthy).await,
        ["etc/d/pool.conf on web-3 differs from that on the healthy host"]
    );
}

#[test]
fn a_profile_has_no_content_and_every_digest_depends_on_the_key() {
    let host = Host::member(1);
    let [first, second] = [1, 2].map(|key| serde_json::to_string(&host.profile(key)).unwrap());
    assert!(first.contains("DB_PASSWORD") && !first.contains(SECRET) && !first.contains("size 5"));
    let digests = Vec::from_iter(
        first
            .split('"')
            .filter(|text| text.parse::<Digest>().is_ok()),
    );
    assert!(digests.len() > 5 && digests.iter().all(|digest| !second.contains(digest)));
}

#[test]
fn a_snapshot_whose_process_has_ended_has_no_profile() {
    let host = Host::new();
    let snapshot = Snapshot {
        process: Some((i32::MAX, 1)),
        ..Snapshot::default()
    };
    host.store.save(&shop(), snapshot).unwrap();
    assert_eq!(host.profiler(1).known_good(&host.store, &shop()), None);
}
