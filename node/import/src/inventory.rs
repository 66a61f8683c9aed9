//! What another program checks, in terms that are common to all formats.

use crate::Format;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The account of a program whose source names none.
pub(crate) const UNPRIVILEGED_USER: &str = "nobody";
/// The widest excerpt of a statement.
const MAX_EXCERPT_COLUMNS: usize = 90;

/// A statement of a source file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Line {
    /// The file.
    pub file: String,
    /// The number of its first line.
    pub line: usize,
    /// Enough of it to recognize it, without any value that may be a secret.
    pub text: String,
}

impl Line {
    pub(crate) fn new(file: &Path, line: usize, text: &str) -> Self {
        Self {
            file: file.display().to_string(),
            line,
            text: hale_support::text::shorten(text, MAX_EXCERPT_COLUMNS),
        }
    }

    /// Returns `FILE:LINE`.
    pub fn place(&self) -> String {
        format!("{}:{}", self.file, self.line)
    }

    pub(crate) fn because(&self, reason: impl Into<String>) -> Remark {
        Remark {
            line: self.clone(),
            reason: reason.into(),
        }
    }
}

/// Why a statement has no counterpart in the output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Remark {
    /// The statement.
    #[serde(flatten)]
    pub line: Line,
    /// The reason, as sentences.
    pub reason: String,
}

/// All that the files of a format say.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) subjects: Vec<Subject>,
    /// The checks and actions that Hale has no counterpart for.
    pub(crate) unconverted: Vec<Remark>,
    /// The settings of the other program itself.
    pub(crate) ignored: Vec<Line>,
}

impl Inventory {
    pub(crate) fn append(&mut self, other: Self) {
        self.subjects.extend(other.subjects);
        self.unconverted.extend(other.unconverted);
        self.ignored.extend(other.ignored);
    }
}

/// An entry of Monit, a command of NRPE or a service of Consul.
#[derive(Debug)]
pub(crate) struct Subject {
    pub(crate) format: Format,
    pub(crate) line: Line,
    pub(crate) name: String,
    /// What identifies its service, the best evidence first.
    pub(crate) clues: Vec<Clue>,
    /// Whether the source declares it to be a service, even if Hale has not found one.
    pub(crate) is_service: bool,
    /// Whether the source watches its process.
    pub(crate) is_process: bool,
    pub(crate) pid_file: Option<String>,
    /// The command with which the source restarts it.
    pub(crate) restart_command: Option<Vec<String>>,
    /// Whether the source starts or restarts it on any condition.
    pub(crate) is_restarted: bool,
    pub(crate) checks: Vec<Check>,
}

impl Subject {
    pub(crate) fn new(format: Format, line: Line, name: &str) -> Self {
        Self {
            format,
            line,
            name: name.to_owned(),
            clues: vec![],
            is_service: false,
            is_process: false,
            pid_file: None,
            restart_command: None,
            is_restarted: false,
            checks: vec![],
        }
    }
}

/// Evidence of which service is meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Clue {
    /// A unit or an init script, perhaps without `.service`.
    Unit(String),
    PidFile(PathBuf),
    /// The name of a service, container, supervised program or product.
    Name(String),
    Address(String, u16),
    Socket(PathBuf),
}

/// One check.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) line: Line,
    pub(crate) name: String,
    pub(crate) target: Target,
    pub(crate) interval: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    /// The failures in a row after which the source acts.
    pub(crate) failures: u32,
    /// Whether the source restarts the service when it fails. Otherwise it only alerts.
    pub(crate) restarts: bool,
    /// How Hale's check differs from the original, as sentences.
    pub(crate) notes: Vec<String>,
    /// The parts of the original that Hale does not test, as nouns.
    pub(crate) omitted: Vec<&'static str>,
}

impl Check {
    pub(crate) fn new(line: Line, name: &str, target: Target) -> Self {
        Self {
            line,
            name: name.to_owned(),
            target,
            interval: None,
            timeout: None,
            failures: 1,
            restarts: false,
            notes: vec![],
            omitted: vec![],
        }
    }
}

/// What a check tests.
#[derive(Debug)]
pub(crate) enum Target {
    Http(Box<Http>),
    Tcp {
        host: String,
        port: u16,
        /// The protocol that the source speaks there, in lowercase.
        protocol: Option<String>,
    },
    Unix(String),
    Program {
        argv: Vec<String>,
        user: String,
    },
    FileAge {
        file: String,
        limit: Duration,
    },
}

impl Target {
    /// Returns what the target itself shows of its service.
    pub(crate) fn clues(&self) -> Vec<Clue> {
        match self {
            Self::Http(http) => Vec::from_iter(Clue::of_url(&http.url)),
            Self::Tcp { host, port, .. } => vec![Clue::Address(host.clone(), *port)],
            Self::Unix(socket) => vec![Clue::Socket(socket.into())],
            Self::Program { argv, .. } => crate::commands::checked_by(argv),
            Self::FileAge { .. } => vec![],
        }
    }

    /// Returns whether Hale has such a check only for a service.
    pub(crate) fn needs_service(&self) -> bool {
        !matches!(self, Self::Program { .. } | Self::FileAge { .. })
    }

    /// Returns whether Hale takes its failure as consent to a restart.
    pub(crate) fn is_consent(&self) -> bool {
        !matches!(self, Self::Tcp { .. } | Self::Unix(_))
    }
}

impl Clue {
    pub(crate) fn of_url(url: &url::Url) -> Option<Self> {
        let host = url.host_str()?.to_owned();
        Some(Self::Address(host, url.port_or_known_default()?))
    }
}

/// An HTTP request, and the response that it must get.
#[derive(Debug)]
pub(crate) struct Http {
    /// It has no credentials.
    pub(crate) url: url::Url,
    pub(crate) is_head: bool,
    pub(crate) headers: Vec<(String, String)>,
    /// The user for basic authentication. The password is never kept.
    pub(crate) username: Option<String>,
    pub(crate) status: Option<u16>,
    pub(crate) body: Option<String>,
}

impl Http {
    /// Parses an HTTP or HTTPS URL.
    pub(crate) fn get(url: &str) -> Result<Self, &'static str> {
        const INVALID: &str = "The address is not an HTTP or HTTPS URL.";
        let mut url = url::Url::parse(url).or(Err(INVALID))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(INVALID);
        }

        let username = percent_encoding::percent_decode_str(url.username()).decode_utf8_lossy();
        let username = Some(username.into_owned()).filter(|name| !name.is_empty());
        url.set_username("").or(Err(INVALID))?;
        url.set_password(None).or(Err(INVALID))?;

        Ok(Self {
            url,
            is_head: false,
            headers: vec![],
            username,
            status: None,
            body: None,
        })
    }
}
