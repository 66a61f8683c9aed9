//! Reads from the text of a script whether it stops a unit and starts it again.

use super::unit_paths::UnitPaths;
use std::collections::BTreeSet;

/// The most variables that are traced. A script with more may stop any unit that it mentions.
const MAX_VARIABLES: usize = 32;

/// Returns whether a script with these arguments first stops a unit and later starts it.
pub(super) fn stops_and_starts(text: &str, arguments: &[&str], unit: &UnitPaths) -> bool {
    let commands: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(|line| line.split([';', '&']))
        .flat_map(|part| part.split("||"))
        .collect();
    let is_start = |command: &&str| has_verb(command, &["start", "restart"]);
    let Some(last_start) = commands.iter().rposition(is_start) else {
        return false;
    };
    let earlier = commands[..=last_start].iter();
    let stops = earlier.filter(|command| has_verb(command, &["stop"]));
    let operands: Vec<&str> = stops.map(|command| operands(command)).collect();
    may_name(operands, &commands, arguments, unit)
}

fn has_verb(command: &str, verbs: &[&str]) -> bool {
    let mut words = command.split(|c: char| !c.is_ascii_alphanumeric());
    (command.contains("systemctl") || command.contains("service"))
        && words.any(|word| verbs.contains(&word))
}

/// Returns the part of a `systemctl` or `service` command that selects the units.
fn operands(command: &str) -> &str {
    let program = command
        .find("systemctl")
        .or_else(|| command.find(" service "));
    let rest = match program {
        _ if command.contains("xargs") => return command,
        Some(at) => &command[at..],
        None => command,
    };
    let rest = rest.split_once(" #").map_or(rest, |(code, _)| code);
    rest.split_once(['>', '|']).map_or(rest, |(words, _)| words)
}

/// Returns whether any of the texts can expand to the unit's name. A value that the script computes
/// or reads can be any name that the script mentions.
fn may_name<'a>(
    mut texts: Vec<&'a str>,
    commands: &[&'a str],
    arguments: &[&str],
    unit: &UnitPaths,
) -> bool {
    let (mut traced, mut is_unknown) = (BTreeSet::new(), false);
    while let Some(text) = texts.pop() {
        if unit.is_named_in(text) {
            return true;
        }
        // A command substitution, or a list that continues on the next line.
        is_unknown |= text.contains(['`', '\\'])
            || text.contains("$(")
            || text.starts_with('(') && !text.contains(')')
            || text.starts_with('"') && text.matches('"').count() == 1;
        for name in variables(text) {
            if traced.len() >= MAX_VARIABLES {
                is_unknown = true;
            } else if !traced.insert(name) {
                continue;
            } else if name.chars().all(|c| c.is_ascii_digit() || "@*".contains(c)) {
                if arguments.iter().any(|argument| unit.is_named_in(argument)) {
                    return true;
                }
                is_unknown |= commands.iter().any(|command| rebinds_arguments(command));
            } else {
                let before = texts.len();
                texts.extend(commands.iter().filter_map(|c| assigned_value(c, name)));
                is_unknown |= texts.len() == before;
            }
        }
    }
    is_unknown && commands.iter().any(|command| unit.is_named_in(command))
}

fn is_name_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Returns the names in `$name`, `${name}` and `$@`.
fn variables(text: &str) -> impl Iterator<Item = &str> {
    text.split('$').skip(1).filter_map(|rest| {
        let rest = rest.trim_start_matches('{');
        let name = rest.split(|c| !is_name_part(c)).next();
        let all_arguments = rest.get(..1).filter(|first| matches!(*first, "@" | "*"));
        name.filter(|name| !name.is_empty()).or(all_arguments)
    })
}

/// Returns what follows `name=`, `name+=` or `for name in`.
fn assigned_value<'a>(command: &'a str, name: &str) -> Option<&'a str> {
    command.match_indices(name).find_map(|(at, _)| {
        let rest = &command[at + name.len()..];
        let value = ["=", "+=", " in "]
            .into_iter()
            .find_map(|sign| rest.strip_prefix(sign));
        value.filter(|_| !command[..at].ends_with(|c| is_name_part(c) || c == '$'))
    })
}

/// Returns whether `$1` can be something other than the script's argument after this command.
fn rebinds_arguments(command: &str) -> bool {
    ["()", "function ", "set -- "]
        .iter()
        .any(|form| command.contains(form))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn concerns_nats(text: &str, arguments: &[&str]) -> bool {
        let nats = UnitPaths::parse("nats-server.service", "");
        stops_and_starts(text, arguments, &nats)
    }

    #[test]
    fn a_script_that_stops_and_then_starts_the_unit_is_detected() {
        for own in [
            "set -e\nsystemctl stop nats\n./migrate\nsystemctl start nats\n",
            "service nats-server stop; cp -a /a /b; service nats-server start",
            "systemctl stop nats\nhale status\nsystemctl start nats\n",
        ] {
            assert!(concerns_nats(own, &[]), "{own}");
        }
        for other in [
            "systemctl stop redis\n./migrate\nsystemctl start redis\n",
            "systemctl start nats\nsleep 9\nsystemctl stop nats\n",
            "# systemctl stop nats\nsystemctl restart nats\n",
            "while ! nats ping; do sleep 1; done",
            "systemctl stop shop\nnats request backup\nsystemctl start shop\n",
            "",
        ] {
            assert!(!concerns_nats(other, &[]), "{other}");
        }
    }

    #[test]
    fn a_variable_counts_only_if_it_can_hold_the_units_name() {
        for (stop, argument, expected) in [
            ("a=nats\nb=${a}\nsystemctl stop \"$b\"", "", true),
            ("for u in shop nats; do service $u stop; done", "", true),
            ("all=(\nnats\n)\nsystemctl stop ${all[@]}", "", true),
            ("halt() { systemctl stop $1; }\nhalt nats", "", true),
            ("systemctl stop $(cat units)", "", true),
            ("read u\nsystemctl stop $u", "", true),
            ("systemctl stop \"$@\"", "nats", true),
            ("systemctl stop $1", "shop", false),
            ("u=shop\nmenu=nats\nsystemctl stop $u", "", false),
            ("a=$b\nb=$a\nsystemctl stop $a", "", false),
            ("$SUDO systemctl stop shop >$LOG", "", false),
            ("systemctl stop shop; echo $HOME nats", "", false),
            ("said=$(systemctl stop shop) # before nats", "", false),
        ] {
            let text = format!("{stop}\nnats request backup\nsystemctl start $x");
            assert_eq!(concerns_nats(&text, &[argument]), expected, "{stop}");
        }
    }
}
