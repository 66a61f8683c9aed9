//! Fuzz targets for what databases report. No target reads the host.

use crate::role;
use hale_hostile::Parser;

/// The crate's parsers of untrusted input.
pub const PARSERS: &[Parser] = &[Parser {
    name: "database_roles",
    seeds: || REPORTS.map(Vec::from).into(),
    feed: |bytes| role::fuzzed(&String::from_utf8_lossy(bytes)),
}];

const REPORTS: [&str; 4] = [
    "role:master\r\naof_enabled:1\r\nslave0:ip=10.0.0.2,port=6379,state=online\r\n",
    "7:M 12 Feb 2026 11:26:00.123 * Server initialized\n\
     7:M 12 Feb 2026 11:26:09.001 * Replica 10.0.0.2:6379 asks for synchronization\n",
    "postgres: 15/main: walwriter\npostgres: walsender rep 10.0.0.2(4711) streaming 0/3000148\n",
    r#"[[{"is_read_only":0}],[{"Server_id":2}],[{"Source_Host":"db-2"}],[{"reader":"db-2:4711"}]]"#,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parsers_keep_their_properties_for_arbitrary_input() {
        for parser in PARSERS {
            hale_hostile::hold_for(parser, 128);
        }
    }
}
