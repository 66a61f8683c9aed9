//! Decodes the Prometheus exposition formats into a [`crate::metrics::Store`].

pub(crate) mod config;
pub(crate) mod family;
pub(crate) mod filter;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod ownership;
mod scrape;
pub mod sensor;
mod text;

pub use config::ScrapeConfig;
pub use family::{Families, Type};
pub use ownership::Ownership;
pub use scrape::{Format, Target};

pub(crate) fn label<'a>(labels: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    let found = labels
        .iter()
        .find(|(key, value)| *key == name && !value.is_empty());
    found.map(|(_, value)| *value)
}
