//! Fuzz targets for what services log and respond. No target reads the host.

use crate::{health, served};
use hale_hostile::Parser;

/// The crate's parsers of untrusted input.
pub const PARSERS: &[Parser] = &[
    served::fuzz::PARSER,
    Parser {
        name: "probe_responses",
        seeds: || health::fuzz::RESPONSES.map(Vec::from).into(),
        feed: health::fuzz::feed,
    },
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
