//! Reads in dpkg's log which packages were upgraded, downgraded or removed.

use crate::{files, path, time};
use hale_model::Timestamp;

const LOG: &str = "/var/log/dpkg.log";
/// Enough for about 500 packages.
const MAX_TAIL_BYTES: usize = 256 << 10;

/// The replacement or removal of one package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    /// When it began.
    pub at: Timestamp,
    /// The package, without its architecture.
    pub name: String,
    /// The version that it had.
    pub old: String,
    /// The version that it got, unless it was removed.
    pub new: Option<String>,
}

/// Returns the latest ones, oldest first. There are none on a host without dpkg. This blocks.
pub fn latest() -> Vec<Upgrade> {
    let modified = path::metadata(LOG).and_then(|found| found.modified()).ok();
    let tail = modified.zip(files::read_end(LOG, MAX_TAIL_BYTES));
    tail.map_or(vec![], |(modified, bytes)| {
        parse(&String::from_utf8_lossy(&bytes), time::timestamp(modified))
    })
}

/// Parses lines of the form `DATE TIME ACTION PACKAGE OLD NEW` (dpkg(1), `--log`). They have the time zone
/// of the account that ran dpkg, so each is dated by its distance from the last one.
fn parse(log: &str, modified: Timestamp) -> Vec<Upgrade> {
    let dated = log.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let local = format!("{}T{}Z", words.next()?, words.next()?);
        Some((local.parse::<Timestamp>().ok()?, Vec::from_iter(words)))
    });
    let dated = Vec::from_iter(dated);
    let last = dated.last().map_or(modified, |(at, _)| *at);

    let upgrade = |(local, words): &(Timestamp, Vec<&str>)| {
        let [action @ ("upgrade" | "remove"), package, old, new] = words[..] else {
            return None;
        };
        Some(Upgrade {
            at: modified.minus(last.since(*local)),
            name: package.split(':').next()?.into(),
            old: old.into(),
            new: (action == "upgrade").then(|| new.into()),
        })
    };
    dated.iter().filter_map(upgrade).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrades_and_removals_are_dated_from_the_end_of_the_log() {
        let log = "ibssl3:amd64 3.0.1\n\
            2026-03-01 23:59:50 upgrade libssl3:amd64 3.0.1 3.0.2\n\
            2026-03-02 00:00:01 install jq:amd64 <none> 1.6\n\
            2026-03-02 00:00:05 remove php8.2-fpm:amd64 8.2.7 <none>\n\
            2026-03-02 00:00:10 status installed jq:amd64 1.6\n";
        let found = parse(log, Timestamp::from_secs(1000));
        let found = found.iter().map(|u| (u.at, &*u.name, u.new.as_deref()));
        let expected = [
            (Timestamp::from_secs(980), "libssl3", Some("3.0.2")),
            (Timestamp::from_secs(995), "php8.2-fpm", None),
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
