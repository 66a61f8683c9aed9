//! Reads Monit's control file, as monit(1) of release 5.33 describes it.

mod connection;
mod entry;
mod methods;
mod statements;
mod tokens;

use crate::files::{self, Error};
use crate::inventory::Inventory;
use std::path::PathBuf;
use std::time::Duration;
use tokens::Tokens;

/// The interval in Monit's sample file. It applies if no file has `set daemon`.
const DEFAULT_CYCLE: Duration = Duration::from_secs(30);
const UNKNOWN: &str = "Hale does not understand this statement.";

pub(crate) fn read(paths: &[PathBuf]) -> Result<Inventory, Error> {
    let mut tokens = Tokens::default();
    for path in paths {
        let files = match files::is_directory(path) {
            true => files::entries(path)?,
            false => vec![path.clone()],
        };
        for file in files.iter().filter(|file| !files::is_directory(file)) {
            tokens.read(file, 0)?;
        }
    }

    let statements = statements::split(&tokens.all)?;
    let mut inventory = Inventory {
        unconverted: tokens.missing,
        ..Inventory::default()
    };

    // A setting applies to all entries, wherever it stands.
    let mut cycle = DEFAULT_CYCLE;
    let mut others = vec![];
    for statement in &statements {
        let mut words = statement.words();
        if !words.eat(&["set"]) {
            others.push(statement);
        } else if let Some(interval) = words.eat(&["daemon"]).then(|| words.duration()).flatten() {
            cycle = interval;
        } else {
            inventory.ignored.push(statement.line());
        }
    }

    // An entry runs from one `check` to the next.
    for entry in others.chunk_by(|_, next| !next.words().eat(&["check"])) {
        if let Some((header, body)) = entry.split_first() {
            entry::convert(header, body, cycle, &mut inventory);
        }
    }
    Ok(inventory)
}
