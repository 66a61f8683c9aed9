//! Finds out whether a checkout has moved back in its history. Everything here blocks.

use super::{Tree, git};
use crate::known_good::snapshot::modified_at;
use flate2::read::ZlibDecoder;
use std::collections::VecDeque;
use std::io::Read;
use std::path::Path;

const MAX_COMMITS: usize = 200;
/// The parents are at the start of a commit.
const MAX_HEADER_BYTES: u64 = 2048;

/// One line of the reflog.
struct Move<'a> {
    from: &'a str,
    to: &'a str,
    /// Its time, in seconds since 1970.
    second: i64,
    command: &'a str,
}

/// Returns whether the commit `is` precedes `was`, or has been checked out before it.
pub(super) fn has_gone_back(tree: &Tree, root: &Path, [was, is]: [&str; 2]) -> bool {
    if descends(tree, root, was, is) {
        return true;
    }

    let reflog = git::read(tree, root, ".git/logs/HEAD").unwrap_or_default();
    let fetch = tree.open(root, ".git/FETCH_HEAD").ok();
    let fetched_at = fetch.and_then(|found| found.metadata().ok().map(modified_at));
    let is_new = |arrived_at: i64| {
        fetched_at.is_some_and(|at| at.as_millis() / 1000 > arrived_at)
            || descends(tree, root, is, was)
    };
    is_return(&String::from_utf8_lossy(&reflog), [was, is], is_new)
}

/// Returns whether loose objects show that one commit descends from another. Hale reads no packs.
fn descends(tree: &Tree, root: &Path, commit: &str, ancestor: &str) -> bool {
    let parents = |id: &str| {
        let name = format!(".git/objects/{}/{}", id.get(..2)?, id.get(2..)?);
        let file = tree.open(root, &name).ok()?.open().ok()?;
        let mut header = vec![];
        ZlibDecoder::new(file)
            .take(MAX_HEADER_BYTES)
            .read_to_end(&mut header)
            .ok()?;

        let header = String::from_utf8_lossy(&header);
        let lines = header.lines().skip(1);
        let ids = lines.map_while(|line| line.strip_prefix("parent "));
        let ids = ids.filter(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        Some(Vec::from_iter(ids.map(str::to_owned)))
    };

    let mut queue = VecDeque::from([commit.to_owned()]);
    for _ in 0..MAX_COMMITS {
        match queue.pop_front() {
            Some(id) if id == ancestor => return true,
            Some(id) => queue.extend(parents(&id).unwrap_or_default()),
            None => break,
        }
    }
    false
}

/// Each line has the old commit, the new one, the author, the time, its zone, a tab and the command.
fn parse(line: &str) -> Option<Move<'_>> {
    let (fields, command) = line.split_once('\t')?;
    let mut commits = fields.split(' ');
    Some(Move {
        from: commits.next()?,
        to: commits.next()?,
        second: fields.rsplit(' ').nth(1)?.parse().ok()?,
        command,
    })
}

/// `is_new` tells whether the current commit may have reached the host after a given second.
fn is_return(reflog: &str, [was, is]: [&str; 2], is_new: impl Fn(i64) -> bool) -> bool {
    let moves = Vec::from_iter(reflog.lines().filter_map(parse));
    let arrival = moves
        .iter()
        .rposition(|one| one.to == was && one.from != was);
    let (before, after) = moves.split_at(arrival.map_or(0, |at| at + 1));
    if before.iter().any(|one| one.from == is || one.to == is) {
        return true;
    }

    // One pull can pass several commits, so the checkout need not have been at the older one.
    let arrived_at = before.last().map_or(0, |one| one.second);
    let is_backwards = |command: &str| {
        let target = command.rsplit(' ').next().unwrap_or_default();
        command.starts_with("revert: ")
            || command.contains(": moving ") && (target.contains(['~', '^']) || !is_new(arrived_at))
    };
    after
        .iter()
        .any(|one| one.to == is && is_backwards(one.command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_move_to_an_earlier_commit_is_a_return() {
        for (moves, has_fetched, expected) in [
            ("0 b|clone,b c|pull: Fast-forward", true, false),
            ("0 b|clone,b c|reset: moving to origin/main", true, false),
            // Hale has undone the first pull, which leaves no entry.
            ("0 b|clone,b c|pull,b b|reset,b c|pull", true, false),
            (
                "0 c|clone,c b|pull,b c|checkout: moving from b to v1",
                true,
                true,
            ),
            (
                "0 b|clone,b c|checkout: moving from main to v1",
                false,
                true,
            ),
            ("0 b|clone,b c|reset: moving to HEAD~2", true, true),
            ("0 b|clone,b c|revert: Revert it", true, true),
        ] {
            let reflog = moves
                .replace('|', " A <a@b> 100 +0000\t")
                .replace(',', "\n");
            assert_eq!(
                is_return(&reflog, ["b", "c"], |_| has_fetched),
                expected,
                "{moves}"
            );
        }
    }
}
