//! The trust file that an auditor pins: a C2SP `tlog-policy`, with the tree at which its voters were
//! active in a comment.

use crate::merkle::Tree;
use crate::note::{
    FormatError, KeyType, Note, VerifierKey, decode_hash, decode_number, encode_hash, malformed,
};
use crate::voters::{Voter, VoterSet};
use hale_model::HostName;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

const PIN_PREFIX: &str = "# checkpoint ";

/// The keys that an auditor trusts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustFile {
    /// The voters.
    pub set: VoterSet,
    /// The log when they were pinned.
    pub pin: Tree,
    /// The outside witnesses.
    pub witnesses: Vec<VerifierKey>,
    /// How many of the witnesses must cosign.
    pub required_witnesses: usize,
}

impl TrustFile {
    /// Returns the names of the witnesses that cosigned a checkpoint.
    ///
    /// # Errors
    /// Fails if too few did, or a cosignature is invalid.
    pub fn witnessed(&self, note: &Note) -> Result<Vec<String>, FormatError> {
        let mut names = vec![];
        for witness in &self.witnesses {
            names.extend(witness.signed(note)?.map(|_| witness.name.clone()));
        }
        let (found, needed) = (names.len(), self.required_witnesses);
        if found < needed {
            return malformed(format!(
                "{found} of the trust file's outside witnesses cosigned it, but {needed} must"
            ));
        }
        Ok(names)
    }
}

/// Writes the `witness` lines of a group and then the group.
fn write_group(
    f: &mut fmt::Formatter<'_>,
    (group, member): (&str, &str),
    threshold: usize,
    keys: impl Iterator<Item = VerifierKey>,
) -> fmt::Result {
    let mut names = vec![];
    for (n, key) in (1..).zip(keys) {
        writeln!(f, "witness {member}-{n} {key}")?;
        names.push(format!("{member}-{n}"));
    }
    writeln!(f, "group {group} {threshold} {}", names.join(" "))
}

impl fmt::Display for TrustFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# Hale audit trust file. Keep it outside the cluster.")?;
        let root = encode_hash(&self.pin.root);
        writeln!(f, "{PIN_PREFIX}{} {root}", self.pin.size)?;
        writeln!(f, "log {}", self.set.log_verifier())?;
        let voters = self.set.voters.iter().map(|v| self.set.cosigner(v));
        write_group(f, ("voters", "voter"), self.set.quorum(), voters)?;
        if self.witnesses.is_empty() {
            return writeln!(f, "quorum voters");
        }
        let witnesses = self.witnesses.iter().cloned();
        write_group(
            f,
            ("outside", "outside"),
            self.required_witnesses,
            witnesses,
        )?;
        writeln!(f, "group everyone all voters outside\nquorum everyone")
    }
}

/// The lines of a policy, before they are checked against each other.
#[derive(Default)]
struct Policy<'a> {
    pin: Option<Tree>,
    log: Option<VerifierKey>,
    witnesses: BTreeMap<&'a str, VerifierKey>,
    groups: BTreeMap<&'a str, (usize, Vec<&'a str>)>,
    quorum: Option<&'a str>,
}

impl<'a> Policy<'a> {
    fn read(&mut self, line: &'a str) -> Result<(), FormatError> {
        let key = |text: &str, kind| match text.parse::<VerifierKey>()? {
            key if key.kind == kind => Ok(key),
            _ => malformed("the key has the wrong type"),
        };
        let code = match line.starts_with(PIN_PREFIX) {
            true => line,
            false => line.split('#').next().unwrap_or_default(),
        };
        let is_repeated = match code.split_whitespace().collect::<Vec<_>>()[..] {
            [] => false,
            ["#", "checkpoint", size, root] => {
                let (size, root) = (decode_number(size)?, decode_hash(root)?);
                self.pin.replace(Tree { size, root }).is_some()
            }
            ["log", text, ..] => self.log.replace(key(text, KeyType::Log)?).is_some(),
            ["witness", name, text, ..] => {
                let key = key(text, KeyType::Cosigner)?;
                self.witnesses.insert(name, key).is_some()
            }
            [
                "group",
                name @ ("voters" | "outside" | "everyone"),
                threshold,
                ref members @ ..,
            ] => {
                let threshold = match threshold {
                    "all" => members.len(),
                    "any" => 1,
                    number => number.parse().unwrap_or(0),
                };
                let distinct = BTreeSet::from_iter(members).len();
                if !(1..=distinct).contains(&threshold) || distinct != members.len() {
                    return malformed("the group's threshold does not fit its members");
                }
                self.groups
                    .insert(name, (threshold, members.to_vec()))
                    .is_some()
            }
            ["quorum", name] => self.quorum.replace(name).is_some(),
            _ => return malformed("expected `log`, `witness`, `quorum` or a known `group`"),
        };
        match is_repeated {
            true => malformed("it repeats an earlier definition"),
            false => Ok(()),
        }
    }

    fn group(&self, name: &str) -> Result<(usize, Vec<VerifierKey>), FormatError> {
        let Some((threshold, members)) = self.groups.get(name) else {
            return malformed(format!("the group `{name}` is missing"));
        };
        let keys = members.iter().map(|m| self.witnesses.get(m).cloned());
        match keys.collect() {
            Some(keys) => Ok((*threshold, keys)),
            None => malformed(format!("the group `{name}` has an undefined member")),
        }
    }
}

impl FromStr for TrustFile {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        let mut policy = Policy::default();
        for (n, line) in (1..).zip(text.lines()) {
            let located = |e| FormatError(format!("line {n}: {e}"));
            policy.read(line).map_err(located)?;
        }
        let (Some(pin), Some(log)) = (policy.pin, policy.log.clone()) else {
            return malformed("the `log` line or the `# checkpoint` comment is missing");
        };
        let (threshold, keys) = policy.group("voters")?;
        let voter = |key: &VerifierKey| {
            let host = key.name.strip_prefix(&log.name)?.strip_prefix('/')?;
            let (host, node) = (HostName::new(host).ok()?, key.key);
            Some(Voter { host, node })
        };
        let Some(voters) = keys.iter().map(voter).collect() else {
            return malformed("a voter's key is not named ORIGIN/HOST");
        };
        let set = VoterSet {
            origin: log.name,
            log_key: log.key,
            voters,
        };
        set.check()?;
        if threshold != set.quorum() {
            return malformed("the threshold of the voters is not their smallest majority");
        }
        let everyone = policy.groups.get("everyone");
        let (required_witnesses, witnesses) = match policy.quorum {
            Some("voters") if policy.groups.len() == 1 => (0, vec![]),
            Some("everyone") if everyone == Some(&(2, vec!["voters", "outside"])) => {
                policy.group("outside")?
            }
            _ => return malformed("the quorum must be `voters`, or all of `voters` and `outside`"),
        };
        Ok(Self {
            set,
            pin,
            witnesses,
            required_witnesses,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests_support::{CosignedLog, key};

    #[test]
    fn a_trust_file_is_read_back_with_and_without_witnesses() {
        let mut trust = CosignedLog::new(3).trust();
        assert_eq!(trust.to_string().parse(), Ok(trust.clone()));
        trust.witnesses.push(VerifierKey {
            name: "witness.example".into(),
            kind: KeyType::Cosigner,
            key: key(50).node_id(),
        });
        trust.required_witnesses = 1;
        assert_eq!(trust.to_string().replace('\n', "\r\n").parse(), Ok(trust));
    }

    #[test]
    fn a_policy_that_a_minority_could_satisfy_is_refused() {
        let text = CosignedLog::new(3).trust().to_string();
        for (from, to) in [
            ("voters 2", "voters 1"),
            ("voters 2", "voters any"),
            ("2 voter-1 voter-2", "2 voter-1 voter-1"),
            ("quorum voters", "quorum none"),
            ("quorum voters", "quorum voter-1"),
            ("# checkpoint", "# was"),
        ] {
            assert!(text.contains(from));
            assert!(text.replace(from, to).parse::<TrustFile>().is_err(), "{to}");
        }
    }
}
