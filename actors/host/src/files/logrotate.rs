//! Reads how long logrotate is configured to keep each log.

use super::{read_config, read_configs};
use crate::ReadError;

/// The retention settings of one block, or the global ones.
#[derive(Debug, Clone, Default, PartialEq)]
struct Rule {
    globs: Vec<String>,
    period_days: Option<u64>,
    count: u64,
    max_age_days: Option<u64>,
}

impl Rule {
    fn days(&self) -> u64 {
        let by_count = self.count.saturating_mul(self.period_days.unwrap_or(7));
        self.max_age_days.unwrap_or(by_count)
    }

    fn set(&mut self, line: &str) {
        let mut words = line.split([' ', '\t', '=']).filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            (Some("hourly" | "daily"), _) => self.period_days = Some(1),
            (Some("weekly"), _) => self.period_days = Some(7),
            (Some("monthly"), _) => self.period_days = Some(31),
            (Some("yearly"), _) => self.period_days = Some(366),
            // `rotate -1` keeps them forever.
            (Some("rotate"), Some(count)) => self.count = count.parse().unwrap_or(u64::MAX),
            (Some("maxage"), Some(days)) => self.max_age_days = days.parse().ok(),
            _ => {}
        }
    }
}

/// The rules of logrotate.
#[derive(Debug, Clone, Default)]
pub struct Retention(Vec<Rule>);

impl Retention {
    /// Reads the host's configuration.
    pub fn of_host() -> Result<Self, ReadError> {
        let main = read_config("/etc/logrotate.conf")?;
        let included = read_configs("/etc/logrotate.d/*")?.join("\n");
        Ok(Self::parse(&format!("{main}\n{included}")))
    }

    /// Parses configuration without comments.
    pub fn parse(text: &str) -> Self {
        let (mut rules, mut global, mut block) = (vec![], Rule::default(), None::<Rule>);
        let mut is_script = false;
        for line in text.lines().map(str::trim) {
            if is_script || ["prerotate", "postrotate", "firstaction", "lastaction"].contains(&line)
            {
                is_script = line != "endscript";
                continue;
            }
            for part in line.split_inclusive(['{', '}']) {
                let content = part.trim_end_matches(['{', '}']).trim();
                match &mut block {
                    Some(rule) => rule.set(content),
                    None if content.starts_with(['/', '"', '\'']) => {
                        let globs = content
                            .split_whitespace()
                            .map(|g| g.trim_matches(['"', '\'']));
                        global.globs.extend(globs.map(str::to_owned));
                    }
                    None => global.set(content),
                }
                if part.ends_with('{') {
                    block = Some(global.clone());
                    global.globs.clear();
                } else if part.ends_with('}') {
                    rules.extend(block.take());
                }
            }
        }
        Self(rules)
    }

    /// Returns the longest retention in days of the rules that cover a log's directory, or 0. A
    /// rule for a neighbor counts, because rotated copies can have any name or be in an `olddir`.
    /// The shared `/var/log` is the exception: there, the rule must name the log.
    pub fn days(&self, log: &str) -> u64 {
        let covers = |glob: &String| match glob.rsplit_once('/') {
            Some(("/var/log" | "", _)) | None => glob_match::glob_match(glob, log),
            Some((directory, _)) => glob_match::glob_match(&format!("{directory}/**"), log),
        };
        let rules = self.0.iter().filter(|rule| rule.globs.iter().any(covers));
        rules.map(Rule::days).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first three blocks are abridged from Debian's files.
    const CONFIG: &str = "weekly\nrotate 4\ninclude /etc/logrotate.d\n\
        /var/log/dpkg.log {\n\tmonthly\n\trotate 12\n}\n\
        /var/log/syslog\n/var/log/mail.log\n{\n\tmissingok\n}\n\
        /var/log/nginx/*.log {\n\tdaily\n\tprerotate\n\t\techo ${1}\n\tendscript\n\trotate 14\n}\n\
        \"/srv/*/calls.log\" { rotate -1 }\n/srv/a.log {\nrotate 999\nmaxage 30\n}\n";

    #[test]
    fn a_block_overrides_the_global_settings() {
        let retention = Retention::parse(CONFIG);
        for (log, days) in [
            ("/var/log/dpkg.log", 372),
            ("/var/log/mail.log", 28),
            ("/var/log/nginx/old/access.log", 14),
            ("/srv/gateway/calls.log", u64::MAX),
            ("/srv/a.log", 30),
            ("/var/log/other.log", 0),
        ] {
            assert_eq!(retention.days(log), days, "{log}");
        }
    }
}
