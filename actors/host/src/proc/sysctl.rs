//! Reads kernel parameters by the keys of sysctl(8).

use crate::ReadError;

/// Returns a value, with spaces between its fields.
pub fn read(key: &str) -> Result<String, ReadError> {
    let text = std::fs::read_to_string(path(key)?)
        .map_err(|e| ReadError::io(format_args!("the kernel parameter {key}"), &e))?;
    Ok(text.trim_end_matches('\n').replace('\t', " "))
}

/// Returns a value that is one number.
pub fn number(key: &str) -> Result<u64, ReadError> {
    read(key)?.parse().map_err(|e| ReadError::malformed(key, e))
}

/// Returns the file of a key. If its first separator is a dot, dots and slashes swap.
pub fn path(key: &str) -> Result<String, ReadError> {
    let swaps = key.chars().find(|c| matches!(c, '.' | '/')) == Some('.');
    let swap = |c| match c {
        '.' if swaps => '/',
        '/' if swaps => '.',
        other => other,
    };
    let path: String = key.chars().map(swap).collect();
    match path.split('/').any(|part| matches!(part, "" | "." | "..")) {
        true => Err(ReadError::Malformed(format!(
            "invalid kernel parameter `{key}`; use a name such as net.core.somaxconn"
        ))),
        false => Ok(format!("/proc/sys/{path}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_names_a_file_under_proc_sys() {
        for key in [
            "net.ipv4.conf.eth0/5.rp_filter",
            "net/ipv4/conf/eth0.5/rp_filter",
        ] {
            assert_eq!(
                path(key).unwrap(),
                "/proc/sys/net/ipv4/conf/eth0.5/rp_filter"
            );
        }
        for bad in [
            "",
            "/etc/passwd",
            "net/../../etc",
            "net.//.//.etc",
            "net..core",
        ] {
            assert!(path(bad).is_err(), "{bad}");
        }
    }
}
