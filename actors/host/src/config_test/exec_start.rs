//! The command line and environment with which systemd starts a unit.

use crate::Properties;
use std::collections::BTreeMap;

pub(super) type Variables = BTreeMap<String, String>;

/// Returns the variables of `Environment=`. systemd quotes an assignment that contains a space.
pub(super) fn environment(shown: &Properties) -> Variables {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    let mut chars = shown.get("Environment").chars();
    while let (Some(c), Some(word)) = (chars.next(), words.last_mut()) {
        match c {
            '"' => is_quoted = !is_quoted,
            '\\' => word.extend(chars.next()),
            ' ' if !is_quoted => words.push(String::new()),
            other => word.push(other),
        }
    }
    words.iter().filter_map(|word| assignment(word)).collect()
}

/// Returns the paths of the unit's `EnvironmentFile=` settings.
pub(super) fn environment_paths(shown: &Properties) -> impl Iterator<Item = &str> {
    shown
        .all("EnvironmentFiles")
        .filter_map(|value| Some(value.rsplit_once(" (")?.0))
}

/// Returns the variables of the unit and of its environment files. This blocks.
pub(super) fn variables(shown: &Properties) -> Variables {
    let texts = environment_paths(shown).filter_map(|path| crate::path::read_to_string(path).ok());
    let mut all = environment(shown);
    all.extend(texts.flat_map(|text| parse_file(&text)));
    all
}

fn parse_file(text: &str) -> Variables {
    text.replace("\\\n", "")
        .lines()
        .filter_map(assignment)
        .collect()
}

fn assignment(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once('=')?;
    let (name, value) = (name.trim(), unquoted(value.trim()));
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then(|| (name.to_owned(), value.to_owned()))
}

fn unquoted(text: &str) -> &str {
    let within = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).unwrap_or(text)
}

/// Returns the program of `ExecStart=` and its arguments, with variables expanded. systemd does not
/// show the boundaries of arguments, so one with a space becomes several.
pub(super) fn command_line(
    shown: &Properties,
    variables: &Variables,
) -> Option<(String, Vec<String>)> {
    let rest = shown.get("ExecStart").strip_prefix("{ path=")?;
    let (program, rest) = rest.split_once(" ; argv[]=")?;
    let (line, _) = rest.split_once(" ; ignore_errors=")?;
    let expand = |word: &str| match word.strip_prefix('$') {
        Some(name) if !name.starts_with('{') => variables.get(name).cloned().unwrap_or_default(),
        _ => variables
            .iter()
            .fold(word.to_owned(), |word, (name, value)| {
                word.replace(&format!("${{{name}}}"), value)
            }),
    };
    let line = Vec::from_iter(line.split(' ').skip(1).map(expand)).join(" ");
    let arguments = line
        .split_whitespace()
        .map(|word| unquoted(word).to_owned());
    Some((program.to_owned(), arguments.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_from_the_unit_and_its_files_are_expanded() {
        let shown = Properties::parse(
            "ExecStart={ path=/usr/sbin/haproxy ; argv[]=/usr/sbin/haproxy -Ws -f $CONFIG -p ${DIR}/pid \
             $EXTRAOPTS $UNSET ; ignore_errors=no ; start_time=[n/a] ; pid=0 ; code=(null) }\n\
             Environment=CONFIG=/etc/haproxy/haproxy.cfg DIR=/run \"EXTRAOPTS=-S /run/master.sock\"\n",
        );
        let mut variables = environment(&shown);
        variables.extend(parse_file("#DIR=/tmp\nCONFIG=\"/srv/lb.cfg\"\n"));
        let (program, arguments) = command_line(&shown, &variables).unwrap();
        assert_eq!(program, "/usr/sbin/haproxy");
        assert_eq!(
            arguments.join("|"),
            "-Ws|-f|/srv/lb.cfg|-p|/run/pid|-S|/run/master.sock"
        );
    }
}
