//! File modes in the notations of `chmod`.

/// An octal or symbolic mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileMode(String);

impl FileMode {
    /// Returns the mode, or `None` if the text is not one. Each symbolic clause must name its users.
    pub fn parse(text: &str) -> Option<Self> {
        let mode = Self(text.to_owned());
        mode.try_apply(0, false).map(|_| mode)
    }

    /// Returns the octal mode with these bits.
    pub fn octal(bits: u32) -> Self {
        Self(format!("{:04o}", bits & 0o7777))
    }

    /// Returns the mode as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the bits that a file with the bits `old` gets.
    pub fn apply(&self, old: u32, is_directory: bool) -> u32 {
        self.try_apply(old, is_directory).unwrap_or(old)
    }

    fn try_apply(&self, old: u32, is_directory: bool) -> Option<u32> {
        if self.0.starts_with(|c: char| c.is_ascii_digit()) {
            return u32::from_str_radix(&self.0, 8)
                .ok()
                .filter(|bits| *bits <= 0o7777);
        }
        self.0.split(',').try_fold(old, |mode, clause| {
            let (users, rest) = clause.split_at(clause.find(['+', '-', '='])?);
            let mask = bits_of(users, |user| match user {
                'u' => Some(0o700),
                'g' => Some(0o070),
                'o' => Some(0o007),
                'a' => Some(0o777),
                _ => None,
            });
            let mask = mask.filter(|mask| *mask != 0)?;
            let rights = bits_of(&rest[1..], |right| match right {
                'r' => Some(4),
                'w' => Some(2),
                'x' => Some(1),
                'X' => Some(u32::from(is_directory || mode & 0o111 != 0)),
                'u' => Some(mode >> 6 & 7),
                'g' => Some(mode >> 3 & 7),
                'o' => Some(mode & 7),
                _ => None,
            })?;
            let bits = (rights * 0o111) & mask;
            Some(match &rest[..1] {
                "+" => mode | bits,
                "-" => mode & !bits,
                _ => mode & !mask | bits,
            })
        })
    }
}

fn bits_of(letters: &str, of_letter: impl Fn(char) -> Option<u32>) -> Option<u32> {
    letters
        .chars()
        .try_fold(0, |bits, letter| Some(bits | of_letter(letter)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_apply_as_in_chmod() {
        for (mode, old, is_directory, new) in [
            ("0640", 0o777, false, 0o640),
            ("u+rwX,go-w", 0o066, false, 0o644),
            ("u+rwX", 0o2050, true, 0o2750),
            ("g=u,o=", 0o604, false, 0o660),
            ("a+X", 0o700, false, 0o711),
        ] {
            assert_eq!(
                FileMode::parse(mode).unwrap().apply(old, is_directory),
                new,
                "{mode}"
            );
        }
        for invalid in ["", "+x", "u+s", "0888", "17777", "rw", "u+r,", "ü+r", "u+é"] {
            assert_eq!(FileMode::parse(invalid), None, "{invalid}");
        }
    }
}
