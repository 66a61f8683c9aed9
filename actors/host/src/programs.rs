//! Finds installed programs and their versions. Nothing is cached, so that an installation takes
//! effect at once.

use crate::command::{Runner, inherited_env};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

const VERSION_TIMEOUT: Duration = Duration::from_secs(2);
/// Before 5.8, iproute2 reported the date of its snapshot after this prefix instead of a version.
const IPROUTE_SNAPSHOT: &str = "iproute2-ss";
/// The last release that did so.
const LAST_IPROUTE_SNAPSHOT: [u32; 2] = [5, 7];

/// The version of an installed program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The numbers between the dots.
    pub parts: Vec<u32>,
    /// The version as the program wrote it.
    pub text: String,
}

impl Version {
    /// Returns the first version in a program's output.
    fn parse(output: &str) -> Option<Self> {
        if let Some(word) = (output.split_whitespace()).find(|w| w.starts_with(IPROUTE_SNAPSHOT)) {
            let (parts, text) = (LAST_IPROUTE_SNAPSHOT.to_vec(), word.to_owned());
            return Some(Self { parts, text });
        }
        let line = output.lines().find(|line| !line.trim().is_empty())?;
        let words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '.');
        let mut numbers = words.filter_map(|word| {
            let word = word.strip_prefix('v').unwrap_or(word);
            let end = word.find(|c: char| c.is_ascii_alphabetic());
            let text = word[..end.unwrap_or(word.len())].trim_end_matches('.');
            let parts = text.split('.').map(|part| part.parse().ok());
            let (parts, text) = (parts.collect::<Option<_>>()?, text.to_owned());
            Some(Self { parts, text })
        });
        numbers.next()
    }

    /// Returns whether it is lower than `other`. Missing parts count as 0.
    pub fn is_below(&self, other: &[u32]) -> bool {
        let own = self.parts.iter().copied().chain(std::iter::repeat(0));
        own.take(other.len()).lt(other.iter().copied())
    }
}

/// Returns whether a step could start a program, given by name or by absolute path.
pub async fn is_installed(program: &str) -> bool {
    let (program, search_path) = (program.to_owned(), inherited_env().remove("PATH"));
    let is_executable = |path: &Path| {
        let metadata = path.metadata();
        metadata.is_ok_and(|m| m.is_file() && m.permissions().mode() & 0o111 != 0)
    };
    // A directory can be on a hung mount. Joining an absolute path replaces the directory.
    let search = tokio::task::spawn_blocking(move || {
        let mut directories = std::env::split_paths(search_path.as_deref().unwrap_or_default());
        directories.any(|directory| is_executable(&Path::new("/").join(directory).join(&program)))
    });
    search.await.unwrap_or(true)
}

/// Asks a program for its version. Returns `None` if it fails or prints none.
pub async fn version(program: &str) -> Option<Version> {
    let option = match program.rsplit('/').next()? {
        "ss" | "ip" | "tc" | "bridge" | "ssh" => "-V",
        "nginx" | "haproxy" | "apachectl" | "rsyslogd" => "-v",
        "java" => "-version",
        "openssl" => "version",
        _ => "--version",
    };
    let runner = Runner::isolated().env(inherited_env()).cwd("/");
    let output = runner
        .timeout(VERSION_TIMEOUT)
        .run(&[program, option])
        .await;
    let output = output.ok()?.checked().ok()?;
    Version::parse(&output.stdout).or_else(|| Version::parse(&output.stderr))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_found_in_the_output_of_common_programs() {
        for (output, expected) in [
            ("systemd 239 (239-82.el8)\n+PAM +AUDIT", &[239][..]),
            ("ss utility, iproute2-6.1.0", &[6, 1, 0]),
            ("ss utility, iproute2-v5.8.0", &[5, 8, 0]),
            ("ss utility, iproute2-ss200127", &[5, 7]),
            ("OpenSSL 1.1.1k  FIPS 25 Mar 2021", &[1, 1, 1]),
            ("nginx version: nginx/1.22.1", &[1, 22, 1]),
            ("jq-1.6", &[1, 6]),
            ("e2fsck 1.47.0 (5-Feb-2023)", &[1, 47, 0]),
            ("Redis server v=7.0.15 sha=00000000:0", &[7, 0, 15]),
        ] {
            assert_eq!(Version::parse(output).unwrap().parts, expected, "{output}");
        }
        assert_eq!(Version::parse("usage: tool [options]\n  -n 10"), None);
    }

    #[test]
    fn versions_are_compared_by_number() {
        let version = Version::parse("5.10").unwrap();
        assert!(!version.is_below(&[5, 8]) && !version.is_below(&[5, 10, 0]));
        assert!(version.is_below(&[5, 10, 1]) && version.is_below(&[6]));
    }

    #[tokio::test]
    async fn only_an_executable_file_counts_as_installed() {
        assert!(is_installed("sh").await && is_installed("/bin/sh").await);
        for other in ["hale-test-no-such-program", "/etc/passwd", "/bin"] {
            assert!(!is_installed(other).await, "{other}");
        }
        assert!(version("find").await.is_some_and(|v| !v.is_below(&[4])));
    }
}
