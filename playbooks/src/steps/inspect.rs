//! `inspect`: lists and filters what is on the host.

use super::prelude::*;
use crate::flow::traceable;

pub(super) const DEFINITION: Definition =
    Definition::of::<InspectStep>(Probing::NeedsExpect).with(check);

const ON_ITEM: Want = Want::Condition(&["item"]);

const INSPECT_KEYS: &[rules::Key] = &[
    ("path", "files lines", "files lines"),
    ("depth", "files lines", ""),
    ("skip", "files lines", ""),
    ("follow", "files lines", ""),
    ("tail", "lines", ""),
    ("items", "list", "list"),
];

fields! {
    /// Lists and filters files, lines, processes or open files, and changes nothing. Result:
    /// `{items, count}`.
    pub struct InspectStep {
        /// What to list.
        source: Source = must(Source::WANT) or Source::List,
        /// With `files` or `lines`: absolute paths or globs.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        path: Vec<Template> = may(Want::OneOrMore(&Want::Template)),
        /// The levels to descend into directories. Default 0.
        depth: Option<u32> = may(Want::Whole(0, 24)),
        /// A condition on the files and directory trees to leave out.
        skip: Option<Expr> = may(ON_ITEM),
        /// Whether to follow a symbolic link that `path` names. Default false.
        follow: Option<bool> = may(Want::Bool),
        /// With `lines`: the size to read from the end of each file.
        tail: Option<u64> = may(Want::Bytes),
        /// With `list`: the list.
        items: Option<Template> = may(Want::Template),
        /// A regular expression for the item's path, text or command line.
        pattern: Option<Template> = may(Want::Template),
        /// A condition on the items to keep.
        filter as "where": Option<Expr> = may(ON_ITEM),
        /// An item's sort key: a number or a string.
        sort: Option<Expr> = may(ON_ITEM),
        /// An item's entry in the result. Default: the item.
        select: Option<Expr> = may(ON_ITEM),
        /// Keeps only this many items.
        first: Option<u32> = may(Want::Whole(1, 100_000)),
        /// The step fails with more items. Default 1000.
        limit: Option<u32> = may(Want::Whole(1, 100_000)),
    }
}

keywords! {
    /// What an `inspect` step lists.
    pub enum Source {
        /// Directory entries.
        Files = "files",
        /// Lines of files.
        Lines = "lines",
        /// Processes.
        Processes = "processes",
        /// Descriptors of regular files.
        OpenFiles = "open_files",
        /// The entries of a list.
        List = "list",
    }
}

impl Source {
    /// Returns the fields of an item, separated by spaces, if they are fixed.
    pub fn fields(self) -> Option<&'static str> {
        Some(match self {
            Self::Files => {
                "path name directory depth type size_bytes disk_bytes age_seconds changed_seconds \
                 owner group uid gid mode permissions links target real_path is_open text entries"
            }
            Self::Lines => "path number text groups previous",
            Self::Processes => {
                "pid parent name state cmdline age_seconds cpu_seconds owner uid unit program cwd \
                 nice has_terminal threads rss_bytes open_files open_files_limit"
            }
            Self::OpenFiles => {
                "pid name owner uid unit path descriptor disk_bytes is_deleted writes"
            }
            Self::List => return None,
        })
    }
}

impl InspectStep {
    /// Returns whether the result can contain text from the files that the step lists.
    pub(crate) fn returns_content(&self) -> bool {
        let selects = |fields: &[&str]| {
            let mut paths = self.select.iter().flat_map(traceable);
            paths.any(|path| {
                path[0] == "item"
                    && path
                        .get(1)
                        .is_none_or(|field| fields.contains(&field.as_str()))
            })
        };
        match self.source {
            Source::Lines => self.select.is_none() || selects(&["text", "groups", "previous"]),
            Source::Files => selects(&["text"]),
            _ => false,
        }
    }
}

impl StepType for InspectStep {
    fn flow(&self) -> Flow<'_> {
        let (selecting, other) = match self.source {
            Source::List => (Use::Value, Use::Value),
            Source::Files | Source::Lines => (Use::Target, Use::Value),
            Source::Processes | Source::OpenFiles => (Use::Target, Use::Target),
        };
        Flow::new(Output::Listing(self))
            .input(Use::Path, &self.path)
            .input(other, &self.items)
            .input(selecting, &self.pattern)
            .expressions(selecting, self.filter.iter().chain(&self.select))
            .expressions(other, self.skip.iter().chain(&self.sort))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }

    fn paths(&self) -> Vec<(&Template, Access)> {
        let is_computed = self.path.iter().any(|path| path.as_str().contains("${"));
        let is_read = is_computed && self.returns_content();
        Access::Read.to(self.path.iter().filter(|_| is_read))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

fn check(_: &str, node: &Node, _: &Node, findings: &mut Findings) {
    rules::keys(node, "source", "files", INSPECT_KEYS, findings);
    let Ok(step) = InspectStep::parse(node) else {
        return;
    };
    for (key, source, expression) in [
        ("skip", Source::Files, &step.skip),
        ("where", step.source, &step.filter),
        ("sort", step.source, &step.sort),
        ("select", step.source, &step.select),
    ] {
        let (Some(known), Some(node)) = (source.fields(), node.get(key)) else {
            continue;
        };
        rules::item_fields(node, expression.as_ref(), known, findings);
    }
}
