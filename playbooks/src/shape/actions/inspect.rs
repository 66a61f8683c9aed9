//! The fields of the step types in [`crate::language::inspect`].

use super::{ActionShape, Want, may, must};

const ON_ITEM: Want = Want::Condition(&["item"]);

pub(super) const VALUE: ActionShape = ActionShape {
    kind: "value",
    about: "Names the values of expressions. Result: one field per name.",
    fields: &[
        must(
            "values",
            Want::Map(&Want::Condition(&["result"])),
            "CEL expressions by name. Each can read the earlier ones in `result`.",
        ),
        may(
            "verified",
            crate::shape::LINE,
            "How the playbook has verified paths from a log or file. Hale then does not test them.",
        ),
    ],
};

pub(super) const INSPECT: ActionShape = ActionShape {
    kind: "inspect",
    about: "Lists and filters files, lines, processes or open files, and changes nothing. Result: \
     `{items, count}`.",
    fields: &[
        must(
            "source",
            Want::OneOf(&["files", "lines", "processes", "open_files", "list"]),
            "What to list.",
        ),
        may(
            "path",
            Want::OneOrMore(&Want::Template),
            "With `files` or `lines`: absolute paths or globs.",
        ),
        may(
            "depth",
            Want::Whole(0, 24),
            "The levels to descend into directories. Default 0.",
        ),
        may(
            "skip",
            ON_ITEM,
            "A condition on the files and directory trees to leave out.",
        ),
        may(
            "follow",
            Want::Bool,
            "Whether to follow a symbolic link that `path` names. Default false.",
        ),
        may(
            "tail",
            Want::Bytes,
            "With `lines`: the size to read from the end of each file.",
        ),
        may("items", Want::Template, "With `list`: the list."),
        may(
            "pattern",
            Want::Template,
            "A regular expression for the item's path, text or command line.",
        ),
        may("where", ON_ITEM, "A condition on the items to keep."),
        may("sort", ON_ITEM, "An item's sort key: a number or a string."),
        may(
            "select",
            ON_ITEM,
            "An item's entry in the result. Default: the item.",
        ),
        may(
            "first",
            Want::Whole(1, 100_000),
            "Keeps only this many items.",
        ),
        may(
            "limit",
            Want::Whole(1, 100_000),
            "The step fails with more items. Default 1000.",
        ),
    ],
};
