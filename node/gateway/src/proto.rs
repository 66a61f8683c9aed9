//! A minimal protobuf reader for classifying ractor_cluster's frames. See
//! <https://protobuf.dev/programming-guides/encoding/>.

/// Consumes a varint.
pub(crate) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f).checked_shl(shift)?;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

/// Parses the head of a `len`-byte message that consists of exactly one length-delimited field.
/// Returns the field's number, length and available bytes.
pub(crate) fn only_field(len: usize, mut head: &[u8]) -> Option<(u64, usize, &[u8])> {
    let head_len = head.len();
    let tag = varint(&mut head)?;
    let inner = usize::try_from(varint(&mut head)?).ok()?;
    let fills_message = (head_len - head.len()).checked_add(inner) == Some(len);
    (tag & 7 == 2 && fills_message).then_some((tag >> 3, inner, head))
}

/// One field of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Field<'a> {
    Number(u64),
    /// The declared length and the available bytes.
    Bytes(usize, &'a [u8]),
}

/// Consumes the next field, which may be truncated if it is the last.
pub(crate) fn field<'a>(bytes: &mut &'a [u8]) -> Option<(u64, Field<'a>)> {
    let tag = varint(bytes)?;
    let value = match tag & 7 {
        0 => Field::Number(varint(bytes)?),
        2 => {
            let len = usize::try_from(varint(bytes)?).ok()?;
            let (available, rest) = bytes.split_at(len.min(bytes.len()));
            *bytes = rest;
            Field::Bytes(len, available)
        }
        _ => return None,
    };
    Some((tag >> 3, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_field_requires_exactly_one_length_delimited_field() {
        assert_eq!(
            only_field(5, &[0x12, 3, 1, 2, 3]),
            Some((2, 3, &[1, 2, 3][..]))
        );
        // A trailing field, and a field shorter than its declared length.
        assert_eq!(only_field(7, &[0x12, 3, 1, 2, 3, 0x08, 1]), None);
        assert_eq!(only_field(4, &[0x12, 3, 1, 2]), None);
        // A varint field, and an empty message.
        assert_eq!(only_field(2, &[0x10, 3]), None);
        assert_eq!(only_field(0, &[]), None);
        // Only 3 of 300 bytes are available.
        assert_eq!(
            only_field(303, &[0x0a, 0xac, 0x02, 7, 7, 7]),
            Some((1, 300, &[7, 7, 7][..]))
        );
        assert_eq!(varint(&mut &[0xff; 11][..]), None);
    }

    #[test]
    fn fields_are_read_in_order() {
        let mut bytes = &[0x08, 5, 0x1a, 2, 9, 9][..];
        assert_eq!(field(&mut bytes), Some((1, Field::Number(5))));
        assert_eq!(field(&mut bytes), Some((3, Field::Bytes(2, &[9, 9]))));
        assert_eq!(field(&mut bytes), None);
    }
}
