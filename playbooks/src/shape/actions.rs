//! The types of check and step with their own fields.

mod database;
mod host;
mod inspect;

use super::{Field, MAX_STEP_SECONDS, NAME, Want, may, must};

const YEAR_SECONDS: u64 = 366 * 86_400;

/// A type of check or step.
pub(crate) struct ActionShape {
    pub(crate) kind: &'static str,
    pub(crate) about: &'static str,
    pub(crate) fields: &'static [Field],
}

/// Every type with its own fields.
pub(crate) const ACTIONS: &[ActionShape] = &[
    ActionShape {
        kind: "condition",
        about: "Evaluates a CEL condition.",
        fields: &[must(
            "condition",
            Want::Condition(&[]),
            "The condition that must be true.",
        )],
    },
    ActionShape {
        kind: "sql_query",
        about: "Runs one statement on a configured database, in a read-only transaction unless \
         `writes` is set. Result: `{rows, row_count}`.",
        fields: &[
            must(
                "query",
                Want::Text(8000),
                "The statement, with `$1`, `$2`, … as placeholders. `${…}` is not allowed.",
            ),
            may(
                "bind",
                Want::List(&Want::Bound),
                "The typed values of `$1`, `$2`, ….",
            ),
            may(
                "database",
                Want::Template,
                "The name of a configured database. Default: the incident's database.",
            ),
            may(
                "expect_rows",
                Want::Whole(0, 1_000_000),
                "The exact number of rows expected.",
            ),
            may(
                "writes",
                Want::Bool,
                "Whether the statement may write. Default false.",
            ),
            may(
                "new_connection",
                Want::Bool,
                "Whether to open a new connection, which verifies that the server accepts one. \
                 Default false.",
            ),
        ],
    },
    ActionShape {
        kind: "facts",
        about: "Reads the facts again, for the checks and steps that follow.",
        fields: &[],
    },
    database::MYSQL_QUERY,
    database::REDIS_COMMAND,
    ActionShape {
        kind: "tag_check",
        about: "Checks a tag of the host.",
        fields: &[
            must("tag", NAME, "The tag's name."),
            must(
                "expect_value",
                Want::Scalar,
                "The expected value. A missing tag counts as `false`.",
            ),
        ],
    },
    ActionShape {
        kind: "concurrency_check",
        about: "Checks that no other run is active in the scope and, for a host, that no package \
         manager is running.",
        fields: &[
            may("scope", Want::Scope, "The scope to check. Default `host`."),
            may(
                "max",
                Want::Whole(0, 1000),
                "The number of other runs allowed. Default 0.",
            ),
        ],
    },
    ActionShape {
        kind: "command",
        about: "Runs a program without a shell. Result: `{exit, stdout, stderr}`.",
        fields: &[
            must(
                "argv",
                Want::List(&Want::Template),
                "The program and its arguments, one per element. An element that is a single \
                 `${…}` with a list value expands to several arguments.",
            ),
            may(
                "expect_exit",
                Want::OneOrMore(&Want::Whole(0, 255)),
                "Exit codes that mean success. Default 0.",
            ),
            may("cwd", Want::Template, "The working directory."),
            may(
                "env",
                Want::Map(&Want::Template),
                "Additional environment variables. Only PATH, LANG and HOME are inherited.",
            ),
            may(
                "stdin",
                Want::Template,
                "The standard input, at most 64 KiB. A single `${…}` with a list value gives \
                 one line per item. Default: empty.",
            ),
        ],
    },
    ActionShape {
        kind: "http_check",
        about: "Sends an HTTP request. Result: `{status, body}`.",
        fields: &[
            must("url", Want::Template, "The URL."),
            may(
                "method",
                Want::OneOf(&["GET", "HEAD", "POST"]),
                "The HTTP method. Default `GET`.",
            ),
            may(
                "expect_status",
                Want::OneOrMore(&Want::Whole(100, 599)),
                "Status codes that mean success. Default 200 to 399.",
            ),
            may(
                "expect_body",
                Want::Text(1000),
                "A string that the body must contain.",
            ),
        ],
    },
    ActionShape {
        kind: "systemd_unit",
        about: "Checks or controls a systemd unit. Result: `{active_state, sub_state, load_state, result, \
                restarts, main_pid}`. `check` adds `crashed_on_start` (the unit failed within 10 s of its \
                last start), `changed_config_file` (a file that changed since its last good run, or an empty \
                string) and `restored_path` (a path that was missing or inaccessible when it failed and has \
                since been restored or had its permissions changed, or an empty string). The former names \
                `fell_at_start`, `changed_settings` and `obstacle_gone` still work.",
        fields: &[
            must("unit", Want::Template, "The unit's name."),
            may(
                "operation",
                Want::OneOf(&[
                    "check",
                    "may_start",
                    "may_restart",
                    "start",
                    "stop",
                    "restart",
                    "reload",
                    "reset_failed",
                ]),
                "The operation. Default `check`. `may_start` is read-only and fails for a unit that is meant \
                 to stay down: masked, stopped and disabled together, disabled and not started since boot, or \
                 with an unmet file, directory or host condition. `may_restart` is read-only and fails if the \
                 unit writes to a deleted file, is held by a debugger, is paused for a copy, or waits for \
                 another program's file lock. Its result adds `blocked_on`, `migrating_file` and \
                 `client_bytes_per_second` (formerly `waits_for`, `converts` and `serves`).",
            ),
            may(
                "expect_state",
                Want::OneOf(&[
                    "active",
                    "inactive",
                    "failed",
                    "activating",
                    "deactivating",
                    "reloading",
                ]),
                "The ActiveState expected after the operation.",
            ),
        ],
    },
    ActionShape {
        kind: "process",
        about: "Counts, signals or renices processes on this host. Result: `{count, pids}`.",
        fields: &[
            must(
                "match",
                Want::Object(PROCESS_MATCH),
                "Selects the processes. All given criteria must match.",
            ),
            may(
                "operation",
                Want::OneOf(&["count", "signal", "renice"]),
                "The operation. Default `count`.",
            ),
            may(
                "signal",
                Want::OneOf(&[
                    "TERM", "HUP", "INT", "KILL", "USR1", "USR2", "CHLD", "CONT", "STOP", "QUIT",
                ]),
                "With `signal`: the signal's name. Default `TERM`.",
            ),
            may(
                "grace",
                Want::Duration(600),
                "With `signal`: the time allowed for the processes to exit. Default 5s.",
            ),
            may(
                "kill_after",
                Want::Bool,
                "With `signal`: whether to send `KILL` after `grace`. Default false.",
            ),
            may(
                "nice",
                Want::Whole(0, 19),
                "With `renice`: the nice value. Default 10.",
            ),
        ],
    },
    ActionShape {
        kind: "file",
        about: "Inspects or changes files on this host. Result: `{exists, size_bytes, age_seconds, \
         count, free_bytes, used_percent}`. The operations from `owner` on roll themselves \
         back. Their result: `{changed, count}`.",
        fields: &[
            must(
                "path",
                Want::Template,
                "An absolute path or glob. Symbolic links that lead out of its directory are \
                 not followed.",
            ),
            may(
                "operation",
                Want::OneOf(&[
                    "stat",
                    "truncate",
                    "delete",
                    "compress",
                    "release",
                    "sweep",
                    "owner",
                    "mode",
                    "directory",
                    "move_aside",
                    "edit",
                    "replace",
                    "write",
                    "copy",
                    "symlink",
                ]),
                "The operation. Default `stat`.",
            ),
            may(
                "owner",
                Want::Template,
                "With `owner`, `directory`, `write` or `copy`: `USER`, `USER:GROUP`, `USER:` or `:GROUP`.",
            ),
            may(
                "recursive",
                Want::Bool,
                "With `owner` or `mode`: whether to include everything below a directory. Default false.",
            ),
            may(
                "mode",
                Want::Template,
                "With `mode`, `directory`, `write` or `copy`: a symbolic mode, or an octal one in quotes.",
            ),
            may(
                "pattern",
                Want::Template,
                "With `edit` or `replace`: a regular expression that selects what to replace.",
            ),
            may(
                "replacement",
                Want::Template,
                "With `replace`: the new text, in which `\\1` is the first group.",
            ),
            may(
                "content",
                Want::Template,
                "With `write`: the file's content.",
            ),
            may(
                "source",
                Want::OneOrMore(&Want::Template),
                "With `copy`: the files to join.",
            ),
            may(
                "target",
                Want::Template,
                "With `symlink`: what the link points to.",
            ),
            may(
                "to",
                Want::Template,
                "With `move_aside`: another directory to move it to.",
            ),
            may("line", Want::Template, "With `edit`: the new line."),
            may(
                "append",
                Want::Bool,
                "With `edit`: whether to append the line if none matches. Default false.",
            ),
            may(
                "validate",
                Want::List(&Want::Template),
                "With `edit`, `replace`, `write` or `copy`: a command that must succeed afterwards, or \
                 the file is restored.",
            ),
            may(
                "keep_bytes",
                Want::Bytes,
                "With `truncate`: the size to keep from the end of the file. Default 0.",
            ),
            may(
                "record_bytes",
                Want::Whole(1, 1 << 20),
                "With `truncate`: keeps whole records of this size instead of whole lines.",
            ),
            may(
                "where",
                Want::Condition(&["item"]),
                "With `sweep`: a condition on `item` that selects the entries to delete.",
            ),
            may(
                "skip",
                Want::Condition(&["item"]),
                "With `sweep`: a condition on `item` that spares an entry and all below it.",
            ),
            may(
                "depth",
                Want::Whole(1, 24),
                "With `sweep`: the number of levels to descend. Default 24.",
            ),
            may(
                "older_than",
                Want::Duration(10 * YEAR_SECONDS),
                "Selects only files of at least this age.",
            ),
            may(
                "min_bytes",
                Want::Bytes,
                "Selects only files of at least this size.",
            ),
            may(
                "limit",
                Want::Whole(1, 1_000_000),
                "The maximum number of files. If more match, the step fails without changing \
                 any. Default 1000.",
            ),
        ],
    },
    inspect::VALUE,
    inspect::INSPECT,
    host::SERVICE,
    host::JOURNAL,
    host::SCRIPT,
    host::SYSCTL,
    host::LINK,
    host::MOUNT,
    ActionShape {
        kind: "wait",
        about: "Waits for a fixed time.",
        fields: &[must(
            "duration",
            Want::Duration(MAX_STEP_SECONDS),
            "The time to wait.",
        )],
    },
    ActionShape {
        kind: "log_check",
        about: "Counts matching log lines written since the run started. Result: `{count}`.",
        fields: &[
            must("pattern", Want::Regex, "A regular expression."),
            may(
                "path",
                Want::Template,
                "The log file. Default: the logs watched for the incident's service.",
            ),
            may(
                "max_count",
                Want::Whole(0, 1_000_000_000),
                "The maximum number of matches. Default 0, or unlimited if `min_count` is set.",
            ),
            may(
                "min_count",
                Want::Whole(0, 1_000_000_000),
                "The minimum number of matches. Default 0.",
            ),
        ],
    },
    ActionShape {
        kind: "metric_check",
        about: "Checks the latest value of a series. Result: `{value, sigma, baseline}`.",
        fields: &[
            must(
                "series",
                Want::Template,
                "A metric path with labels, or a glob.",
            ),
            must(
                "condition",
                Want::Condition(&["value", "sigma", "baseline"]),
                "A condition on `value`, `sigma` and `baseline`.",
            ),
            may(
                "max_age",
                Want::Duration(MAX_STEP_SECONDS),
                "The maximum age of the value. Default 2m.",
            ),
        ],
    },
];

const PROCESS_MATCH: &[Field] = &[
    may(
        "name",
        Want::Template,
        "The process name, as in /proc/PID/comm.",
    ),
    may("pid_file", Want::Template, "A file that contains the PID."),
    may("pid", Want::Template, "The PID."),
    may(
        "cmdline",
        Want::Template,
        "A regular expression that matches the command line.",
    ),
    may(
        "state",
        Want::OneOf(&["R", "S", "D", "T", "Z", "I"]),
        "The process state letter, as in /proc.",
    ),
    may(
        "min_cpu_percent",
        Want::Decimal(0.0, 100_000.0),
        "The minimum CPU usage in percent of one core, measured over 1 s.",
    ),
    may(
        "min_age",
        Want::Duration(YEAR_SECONDS),
        "The minimum process age.",
    ),
    may(
        "parent",
        Want::Bool,
        "Whether to act on the parent of each match instead, for example to reap zombies.",
    ),
    may(
        "limit",
        Want::Whole(1, 1000),
        "The maximum number of processes. If more match, the step fails without changing any. Default 10.",
    ),
];
