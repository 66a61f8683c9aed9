//! Finds the JetStream store of a NATS server. The server's working directory is `/`, so only its
//! arguments or its configuration file name the store.

use super::read_config;
use std::path::{Path, PathBuf};

/// Returns the store directory of a `nats-server` that was started with `command`, if the arguments
/// or the configuration file that they name specify an absolute one.
pub(super) fn store_dir(command: &[String]) -> Option<PathBuf> {
    let option = |names: &[&str]| {
        command.iter().enumerate().find_map(|(at, argument)| {
            let (name, value) = match argument.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (argument.as_str(), command.get(at + 1).map(String::as_str)),
            };
            let name = name.strip_prefix("--").or_else(|| name.strip_prefix('-'))?;
            value.filter(|_| names.contains(&name))
        })
    };
    let store = match option(&["sd", "store_dir"]) {
        Some(store) => PathBuf::from(store),
        None => {
            let bytes = read_config(Path::new(option(&["c", "config"])?))?;
            parse_store_dir(&String::from_utf8(bytes).ok()?)?
        }
    };
    store.is_absolute().then_some(store)
}

/// Parses `store_dir: "/srv/nats"` as NATS does: separated by `:`, `=` or a space, quoted or not,
/// and possibly on the same line as its block.
fn parse_store_dir(configuration: &str) -> Option<PathBuf> {
    let lines = configuration.lines();
    let code = lines.map(|line| line.split('#').next().unwrap_or_default());
    code.filter(|line| !line.trim_start().starts_with("//"))
        .find_map(|line| {
            let (_, rest) = line.split_once("store_dir")?;
            let separators = |c: char| c.is_whitespace() || matches!(c, ':' | '=' | '"' | '\'');
            let value = rest.trim_start_matches(separators);
            let end = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ',' | '}' | ';');
            let value = value.split(end).next()?;
            (!value.is_empty()).then(|| PathBuf::from(value))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_is_read_from_arguments_or_the_configuration_file() {
        let store = |line: &str| {
            let command: Vec<String> = line.split(' ').map(str::to_owned).collect();
            store_dir(&command)
        };
        let streams = Some(PathBuf::from("/srv/streams"));
        assert_eq!(store("nats-server -js -sd /srv/streams"), streams);
        assert_eq!(store("nats-server --store_dir=/srv/streams -js"), streams);
        assert_eq!(store("nats-server -js"), None);
        assert_eq!(store("nats-server -c /nowhere"), None);
        assert_eq!(store("nats-server -sd"), None);

        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("nats.conf");
        for text in [
            "port: 4222\njetstream {\n  store_dir: \"/srv/streams\"\n}\n",
            "jetstream: { store_dir = /srv/streams, max_mem: 1G }",
            "# store_dir: /old\njetstream {\n  store_dir '/srv/streams' # since May\n}",
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(
                store(&format!("nats-server -c {}", file.display())),
                streams,
                "{text}"
            );
        }
        std::fs::write(&file, "jetstream: enabled").unwrap();
        assert_eq!(store(&format!("nats-server -c {}", file.display())), None);
    }
}
