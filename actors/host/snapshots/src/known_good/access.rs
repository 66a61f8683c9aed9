//! Chooses the owner and mode of a file whose content is restored. No I/O.

use super::Attributes;

const READ_WRITE: u32 = 0o6;

impl Attributes {
    /// Returns the attributes for known good content that replaces a file with the attributes `now`.
    /// They open neither that content nor the path to anyone new, except to the service's `account`.
    #[must_use]
    pub fn narrowed_to(self, now: Self, account: Option<u32>) -> Self {
        if !now.exceeds(self, None) {
            // A script that was replaced may have lost its execute bits.
            let executable = self.mode & 0o111 & (now.mode >> 2);
            return Self {
                mode: now.mode | executable,
                ..now
            };
        }
        let is_service = Some(self.uid) == account;
        let limit = 0o700 | now.rights_of_group(self.gid) << 3 | now.mode & 0o7;
        let executable = 0o111 & (limit >> 2);
        Self {
            uid: if self.uid == now.uid || is_service {
                self.uid
            } else {
                0
            },
            gid: self.gid,
            mode: self.mode & (limit | executable),
        }
    }

    /// Returns whether these grant something that `other` does not, except to root and `account`.
    pub(super) fn exceeds(self, other: Self, account: Option<u32>) -> bool {
        let has_new_owner = ![Some(0), Some(other.uid), account].contains(&Some(self.uid));
        let to_group = (self.mode >> 3) & !other.rights_of_group(self.gid);
        has_new_owner || (to_group | self.mode & !other.mode) & READ_WRITE != 0
    }

    /// Returns the 3 permission bits that apply to an account.
    pub fn rights_of(self, account: &hale_host::path::Account) -> u32 {
        let shift = match account.uid == Some(self.uid) {
            true => 6,
            false => 3 * u32::from(account.groups.contains(&self.gid)),
        };
        0o7 & (self.mode >> shift)
    }

    pub(super) fn rights_of_group(self, gid: u32) -> u32 {
        0o7 & if gid == self.gid {
            self.mode >> 3
        } else {
            self.mode
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of((uid, gid, mode): (u32, u32, u32)) -> Attributes {
        Attributes { uid, gid, mode }
    }

    #[test]
    fn the_stricter_side_wins() {
        for (known, now, expected) in [
            ((0, 0, 0o644), (0, 7, 0o640), (0, 7, 0o640)),
            ((0, 0, 0o644), (0, 0, 0o600), (0, 0, 0o600)),
            ((7, 7, 0o600), (0, 0, 0o644), (7, 7, 0o600)),
            ((0, 0, 0o600), (7, 7, 0o644), (0, 0, 0o600)),
            ((0, 0, 0o755), (0, 0, 0o640), (0, 0, 0o750)),
        ] {
            assert_eq!(of(known).narrowed_to(of(now), Some(7)), of(expected));
        }
    }

    #[test]
    fn no_combination_widens_access() {
        let modes = [0o600, 0o640, 0o660, 0o644, 0o664, 0o666];
        let all = || (0..54).map(|n| of((n % 3, n / 3 % 3, modes[n as usize / 9])));
        for (known, now) in all().flat_map(|known| all().map(move |now| (known, now))) {
            let chosen = known.narrowed_to(now, Some(1));
            assert!(
                !chosen.exceeds(known, None) && !chosen.exceeds(now, Some(1)),
                "{known:?} {now:?}"
            );
        }
    }
}
