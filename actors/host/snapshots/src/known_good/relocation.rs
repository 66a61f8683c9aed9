//! Whether undoing an edit would point the service at another server or data path. No I/O.

use super::layout::is_in;
use super::{Purpose, Snapshot, mask};
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::path::Path;

/// The last words of a setting that names a server or a store.
const LOCATORS: &str = "host hosts hostname dbhost pghost pgport pgdata pgdatabase server servers nodes url uri dsn addr address \
    endpoint endpoints upstream backend broker brokers primary master replicaof conninfo database db dbname \
    dbfilename dbpath datadir dir bucket queue topic";
/// The words that make a path, a name or a port that of data.
const STORES: &str =
    "data db database storage state store upload uploads media spool persistence redis";
const ATTRIBUTES: &str = "path directory root file location name port";

static ADDRESS: Pattern = Pattern::new(r"://|^unix:|^\d+\.\d+\.\d+\.\d+$|[a-z0-9]:\d{2,5}$");
static LISTENER: Pattern = Pattern::new(r"listen|bind|^-[bl]$|^documentation$");
static LOGIN: Pattern = Pattern::new(r"://[^/]*@");

/// Returns the addresses and data paths in a text, each with the name of its setting.
fn locators(text: &str, is_code: bool, known: &Snapshot) -> Vec<(String, String)> {
    let is_data = |value: &str| {
        value.starts_with('/')
            && Path::new(value).ancestors().any(|path| {
                known
                    .places
                    .get(path)
                    .is_some_and(|place| place.purpose == Purpose::Data)
            })
    };
    let mut all = vec![];
    for line in text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', ';']) && !line.starts_with("//"))
        // The last word of a statement is not the name of the next one's first.
        .flat_map(|line| line.split(" #").next().unwrap_or(line).split("; "))
    {
        let words = line.split(|c: char| c.is_whitespace() || "=\"',;(){}[]>".contains(c));
        let words = Vec::from_iter(
            words
                .map(|word| word.trim_end_matches(':'))
                .filter(|word| !word.is_empty()),
        );
        for (key, value) in std::iter::once(&"").chain(&words).zip(&words) {
            let is_literal = !is_code
                || value.parse::<u16>().is_ok()
                || ['"', '\'']
                    .iter()
                    .any(|quote| line.contains(&format!("{quote}{value}")));
            if !is_literal || LISTENER.matches(key) {
                continue;
            }
            let parts = mask::words(key);
            let is_named = parts.split_last().is_some_and(|(last, rest)| {
                is_in(LOCATORS, last) && (last != "dir" || rest.is_empty())
                    || (last == "dir" || is_in(ATTRIBUTES, last))
                        && rest.iter().any(|word| is_in(STORES, word))
                    || last == "port" && value.parse::<u16>().is_ok()
            });
            let is_link = is_code && value.starts_with("http");
            if is_named || *key == "NAME" || is_data(value) || ADDRESS.matches(value) && !is_link {
                all.push((LOGIN.replace(value, "://"), (*key).to_owned()));
            }
        }
    }
    all
}

/// Describes the address or data path that a return from `new` to `old` would take back.
pub(super) fn of(
    path: &Path,
    is_code: bool,
    old: &str,
    new: &str,
    known: &Snapshot,
) -> Option<String> {
    let [mut old, mut new] = [old, new].map(|text| locators(text, is_code, known));
    // The setting of its own port names no server, and neither does a first one that is only called `port`.
    let is_own = |value: &str| {
        known
            .listens
            .iter()
            .any(|own| own.rsplit(':').next() == Some(value))
    };
    let peers = BTreeSet::from_iter(
        old.iter()
            .filter(|(value, _)| !is_own(value))
            .map(|(_, key)| key.clone()),
    );
    let own = BTreeSet::from_iter(
        old.iter()
            .map(|(_, key)| key.clone())
            .chain(["port".into()]),
    );
    for all in [&mut old, &mut new] {
        all.retain(|(_, key)| peers.contains(key) || !own.contains(key));
    }
    let [before, after] =
        [&old, &new].map(|all| BTreeSet::from_iter(all.iter().map(|(value, _)| value)));
    // A failover may only exchange two addresses.
    let exchanged = old
        .iter()
        .zip(&new)
        .find(|(a, b)| a.0 != b.0)
        .filter(|_| old.len() == new.len())
        .map(|(a, _)| a);
    let moved = new
        .iter()
        .find(|(value, _)| !before.contains(value))
        .filter(|_| !is_code || !before.is_subset(&after));
    // A file that was emptied has moved nothing.
    let dropped = old
        .iter()
        .find(|(value, _)| !after.contains(value))
        .filter(|_| !new.is_empty());
    let (_, key) = exchanged.or(moved).or(dropped)?;
    let is_name = !key.is_empty()
        && key
            .chars()
            .all(|c| c.is_ascii_alphabetic() || "_-.".contains(c));
    let setting = if is_name {
        format!(" ({key:.40})")
    } else {
        String::new()
    };
    Some(format!(
        "it would take back an address or a data path{setting} in {}, so the service could use stale data, as after a failover",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_or_a_data_path_that_goes_back_counts() {
        let known = Snapshot::default();
        for (is_code, old, new, expected) in [
            (false, "DB_HOST=db-1", "DB_HOST=db-2\nLOG=wran", true),
            (false, "", "Environment=PGHOST=db-2", true),
            (
                false,
                "a = 10.0.0.1\nb = 10.0.0.2",
                "a = 10.0.0.2\nb = 10.0.0.1",
                true,
            ),
            (false, "server a:80;\nserver b:80;", "server b:80", true),
            (false, "db:\n  port: 5432", "db:\n  port: 5433", true),
            (
                false,
                "ExecStart=/a --storage.path=/old",
                "ExecStart=/a --storage.path=/new",
                true,
            ),
            (true, "'HOST': 'db-1',", "'HOST': 'db-2',", true),
            (
                true,
                "host = request.host",
                "host = request.name\nlink('https://a.example')",
                false,
            ),
            (
                false,
                "proxy_pass http://a:80;",
                "proxy_pas http://a:80",
                false,
            ),
            (
                false,
                "DB_HOST=a\nDB_POOL_SIZE=4",
                "DB_HOST=a\nDB_POOL_SIZE=four",
                false,
            ),
            (false, "DB_HOST=a", "", false),
            (
                false,
                "listen 127.0.0.1:80",
                "listen 127.0.0.1:80000",
                false,
            ),
            (false, "", "WorkingDirectory=/srv/next", false),
        ] {
            assert_eq!(
                of(Path::new("/a"), is_code, old, new, &known).is_some(),
                expected,
                "{old} -> {new}"
            );
        }
    }
}
