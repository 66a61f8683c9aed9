//! A serde adapter for a field that JSON has and the binary encoding omits.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    match to.is_human_readable() {
        true => value.serialize(to),
        false => to.serialize_unit(),
    }
}

pub(crate) fn deserialize<'de, T, D>(from: D) -> Result<T, D::Error>
where
    T: Deserialize<'de> + Default,
    D: Deserializer<'de>,
{
    match from.is_human_readable() {
        true => T::deserialize(from),
        false => Ok(T::default()),
    }
}
