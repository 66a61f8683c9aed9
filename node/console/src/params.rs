//! The fields of a query string or a form, and the URLs that carry them.

use std::fmt::Display;

/// Fields in their order. An empty value counts as absent, as an untouched form field should.
#[derive(Debug, Clone, Default)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        let pairs = form_urlencoded::parse(encoded);
        let pairs = pairs.map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        Self(pairs.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(n, _)| *n == name).map(|(_, v)| v)
    }

    /// Returns a field's value, or the empty string.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the named fields.
    pub(crate) fn only(&self, names: &[&str]) -> Self {
        let named = |name: &&str| Some(((*name).to_owned(), self.get(name)?.to_owned()));
        Self(names.iter().filter_map(named).collect())
    }

    /// Replaces a field. An empty value removes it.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> Self {
        let value = value.to_string();
        self.0.retain(|(other, _)| other != name);
        self.0
            .extend((!value.is_empty()).then(|| (name.to_owned(), value)));
        self
    }

    /// Returns a path with these fields as its query.
    pub(crate) fn url(&self, path: &str) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        match query.extend_pairs(self.iter()).finish() {
            query if query.is_empty() => path.to_owned(),
            query => format!("{path}?{query}"),
        }
    }
}

/// Returns a path with one query parameter.
pub(crate) fn url(path: &str, name: &str, value: impl Display) -> String {
    Params::default().with(name, value).url(path)
}

/// Encodes text as one segment of a path.
pub(crate) fn segment(text: impl Display) -> String {
    let text = text.to_string();
    let encoded: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    encoded.replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_within_its_field_or_segment() {
        let hostile = "a b&c=d/../e?f#g+";
        let url = url("/ui/", "search", hostile);
        let parsed = Params::parse(url.split_once('?').unwrap().1.as_bytes());
        assert_eq!(Vec::from_iter(parsed.iter()), [("search", hostile)]);
        assert_eq!(segment(hostile), "a%20b%26c%3Dd%2F..%2Fe%3Ff%23g%2B");
    }

    #[test]
    fn empty_fields_are_left_out() {
        let parsed = Params::parse(b"host=&search=+&state=all&x=1");
        assert_eq!(parsed.with("x", "").url("/p"), "/p?state=all");
    }
}
