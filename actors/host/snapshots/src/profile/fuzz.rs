//! The fuzz target for stored snapshots, and for the profiles that other hosts send.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::{Peers, Profile, Profiler, Snapshot};
use hale_hostile::Parser;
use std::path::Path;

pub(crate) const PARSER: Parser = Parser {
    name: "service_profiles",
    seeds: || {
        let older = SNAPSHOT.replace("v2", "v1");
        let profile = profile(&serde_json::from_str(&older).unwrap(), "PORT=81\nDEBUG=1\n");
        vec![SNAPSHOT.into(), serde_json::to_vec(&profile).unwrap()]
    },
    feed,
};

const SNAPSHOT: &str = r#"{"unit":"shop.service","package":"shop-1.2-3.el9","image":"shop:v2",
"files":{"/srv/v2/.env":{"part":"configuration","attributes":{"uid":0,"gid":0,"mode":420}},
"/etc/web-1.service":{"part":"definition","attributes":{"uid":0,"gid":0,"mode":420}}},
"links":{"/srv/live":{"part":"release","target":"../srv/v2","attributes":{"uid":0,"gid":0,"mode":511}}},
"origins":{"/srv/v2/.env":{"is_environment":true},"/etc/web-1.service":{"version":[1,2,3,4]}}}"#;
const CONTENT: &str = "PORT=80\nEnvironment=\"A=b c\" D=e\n";

fn profiler() -> Profiler {
    Profiler {
        host: "web-1".parse().unwrap(),
        key: [7; 32],
    }
}

/// Returns the profile of a snapshot whose files all have the same content.
fn profile(snapshot: &Snapshot, content: &str) -> Profile {
    profiler().profile(snapshot, |_: &Path| Some(content.to_owned()))
}

/// Checks that a host never differs from its copies, and that differences are printable.
fn feed(bytes: &[u8]) {
    let known: Snapshot = serde_json::from_str(SNAPSHOT).unwrap();
    let theirs = if let Ok(sent) = serde_json::from_slice::<Profile>(bytes) {
        sent
    } else if let Ok(stored) = serde_json::from_slice::<Snapshot>(bytes) {
        profile(&stored, CONTENT)
    } else {
        profile(&known, &String::from_utf8_lossy(bytes))
    };
    let peers = Peers {
        profiles: vec![theirs.clone(); 2],
        is_sample: false,
    };
    let contrast = |own: &Profile| peers.contrast(&profiler().host, own, None, &|_| true);
    assert!(contrast(&theirs).is_empty());
    for difference in contrast(&profile(&known, CONTENT)) {
        assert!(!difference.summary.contains(char::is_control));
    }
}
