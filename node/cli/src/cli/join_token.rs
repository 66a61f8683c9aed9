//! Keeps the join token out of the process list. `hale join` goes on to run the node, and every user
//! of the host can read its arguments.

use std::ffi::OsString;
use std::io::Write;

pub(super) const VARIABLE: &str = "HALE_JOIN_TOKEN";

/// If the token is among the arguments, restarts the program with it in the environment instead.
pub(super) fn remove_from_arguments(token: &str) {
    let given: Vec<OsString> = std::env::args_os().collect();
    let kept = without_token(&given);
    if kept.len() < given.len() {
        let error = hale_host::command::execute_self(&kept, VARIABLE, token);
        let _ = writeln!(
            std::io::stderr(),
            "warning: cannot remove the join token from the process list: {error}; use --token-file"
        );
    }
}

fn without_token(arguments: &[OsString]) -> Vec<OsString> {
    let mut kept = Vec::new();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match argument.as_encoded_bytes() {
            b"--" => kept.extend([argument].into_iter().chain(rest.by_ref()).cloned()),
            b"--token" => _ = rest.next(),
            bytes if bytes.starts_with(b"--token=") => {}
            _ => kept.push(argument.clone()),
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_token_is_removed() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (given, kept) in [
            ("hale join a --token T --zone z", "hale join a --zone z"),
            ("hale --token=T join a", "hale join a"),
            ("hale join --token-file f", "hale join --token-file f"),
            ("hale join --token T -- --token", "hale join -- --token"),
        ] {
            assert_eq!(without_token(&words(given)), words(kept));
        }
    }
}
