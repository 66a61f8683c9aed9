//! The fuzz target for ID tokens.

use hale_hostile::Parser;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[crate::service::oidc::fuzz::PARSER];

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn arbitrary_claims_give_no_unearned_role() {
        hold_for(&PARSERS[0], 256);
    }
}
