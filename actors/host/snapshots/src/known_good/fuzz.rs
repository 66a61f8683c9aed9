//! Properties of the code that masks and compares configuration files.

use super::{Mask, diff, mask};
use crate::blame::Edit;
use hale_model::change::Part;
use std::collections::BTreeSet;
use std::path::Path;

const PATH: &str = "/etc/shop/shop.conf";
/// Only its name marks this as a secret.
const PASSWORD: &str = "swordfish";
const TOKEN: &str = "kT9xQ2mZ7vLp4RsW";

/// Compares the parts before and after the first empty line as two versions of a file.
pub(crate) fn compare(text: &str) {
    let (old, new) = text.split_once("\n\n").unwrap_or(("", text));
    let shown = diff::unified(Path::new(PATH), old, new);
    assert_eq!(shown.is_none(), old == new);
    let is_hidden = |c: char| c.is_control() && !"\t\n".contains(c);
    assert!(!shown.unwrap_or_default().contains(is_hidden));
    let _ = diff::names(old, new);
    let moved = |old| super::relocation::of(Path::new(PATH), false, old, new, &Default::default());
    assert!(moved(new).is_none() && !moved(old).is_some_and(|why| why.contains('\n')));
    let edit = Edit::between(old, new, &BTreeSet::new());
    let _ = edit.mask(new);
    assert_eq!(Edit::between(new, new, &BTreeSet::new()).mask(new), new);
}

/// Checks that no preceding text exposes a secret, in a diff or in an error that quotes it.
pub(crate) fn keep_secrets(text: &str) {
    assert_eq!(mask::lines(text).len(), text.lines().count());
    let printable = text.replace(char::is_control, "");
    if printable.contains(PASSWORD) || printable.contains(TOKEN) {
        return;
    }
    let (path, old) = (Path::new(PATH), format!("{text}\n"));
    let new = format!("{old}password = {PASSWORD}\ntoken = {TOKEN}\n");
    let shown = diff::unified(path, &old, &new).unwrap_or_default();
    assert!(
        !shown.contains(PASSWORD) && !shown.contains(TOKEN),
        "{shown}"
    );
    let mut mask = Mask::default();
    mask.learn(path, Part::Configuration, &new);
    assert!(
        !mask
            .apply(&format!("invalid value {TOKEN}"))
            .contains(TOKEN)
    );
}

pub(crate) const APPLICATION_FILES: hale_hostile::Parser = hale_hostile::Parser {
    name: "application_files",
    seeds: || {
        vec![
            include_bytes!("data/seed.sqlite3").into(),
            [&b"DIRC\0\0\0\x02\0\0\0\x01"[..], &[0; 62], b"a\0"].concat(),
        ]
    },
    feed: |bytes| {
        let open = || std::io::Cursor::new(bytes);
        let schema = super::data::sqlite::read(open(), Some(open()));
        assert!(schema.is_none_or(|schema| schema.change_since(&schema).is_none()));
        assert!(
            super::tree::git::tracked(bytes, 20).is_none_or(|all| all.len() * 64 <= bytes.len())
        );
    },
};
