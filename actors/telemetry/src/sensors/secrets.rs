//! Reads the passwords of sources.

/// Reads a password from a variable or a file. Callers do not cache it, so that it can be rotated.
pub(crate) fn password(
    env: Option<&str>,
    file: Option<&std::path::Path>,
) -> Result<Option<String>, String> {
    if let Some(name) = env {
        return std::env::var(name)
            .map(Some)
            .map_err(|_| format!("the environment variable {name} with the password is not set"));
    }
    let Some(path) = file else { return Ok(None) };
    hale_host::path::read_to_string(path)
        .map(|text| Some(text.trim_end_matches(['\n', '\r']).to_owned()))
        .map_err(|e| format!("the password file {} can't be read: {e}", path.display()))
}
