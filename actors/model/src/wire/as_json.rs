//! A serde adapter that embeds a value as JSON text, so that it can gain fields later.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// Writes a value as a string of JSON.
///
/// # Errors
/// Fails if the value has no JSON form.
pub fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    let text = serde_json::to_string(value).map_err(<S::Error as ser::Error>::custom)?;
    to.serialize_str(&text)
}

/// Reads a value from a string of JSON.
///
/// # Errors
/// Fails if the text is malformed.
pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    serde_json::from_str(&String::deserialize(from)?).map_err(de::Error::custom)
}
