//! Reduces the kernel's reports, which span many records and reads, to one message each.

use crate::log_line::syslog_level;
use hale_model::Level;
use std::time::Duration;

/// These messages are reported at any priority.
const SEVERE_PHRASES: [&str; 8] = [
    "Out of memory",
    "out of memory",
    "I/O error",
    "EXT4-fs error",
    "Remounting filesystem read-only",
    "blocked for more than",
    "Link is Down",
    "soft lockup",
];
/// The first lines of an oops.
const OOPS_HEADS: [&str; 7] = [
    "BUG: kernel NULL pointer dereference",
    "BUG: unable to handle ",
    "Unable to handle kernel ",
    "kernel BUG at ",
    "general protection fault",
    "Oops: ",
    "Internal error: Oops",
];
/// The lines that follow the first of a hung task's report, at the same priority.
const HUNG_TASK_DETAILS: [&str; 4] = [
    "Not tainted ",
    "Tainted: ",
    "Blocked by coredump",
    "\"echo 0 > /proc/sys/kernel/hung_task_timeout_secs\"",
];
/// The longest pause between 2 lines of a report, by the kernel's clock.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// `KERN_ALERT`, at which an oops describes the faulting access.
const ALERT: u32 = 1;

/// One report of the kernel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) level: Level,
    /// The line that states what happened.
    pub(crate) message: String,
    pub(crate) task: Option<Task>,
}

/// The process that a report is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Task {
    pub(crate) pid: i32,
    pub(crate) name: String,
    /// The path of its control group.
    pub(crate) group: Option<String>,
    pub(crate) is_oom_killed: bool,
}

/// The report whose further lines may follow.
#[derive(Debug, Default)]
enum Open {
    #[default]
    Nothing,
    /// The OOM killer has chosen a victim in this control group.
    Victim(String),
    /// The OOM killer ends the other processes of the victim's group (`memory.oom.group`).
    GroupKill,
    Oops,
}

/// Follows the records of the kernel's log.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    open: Open,
    /// The time since boot of the latest line of the open report.
    line_at: Duration,
}

impl Reports {
    /// Takes a record of `/dev/kmsg`, and returns a report if this line states one.
    pub(crate) fn push(&mut self, record: &str) -> Option<Report> {
        let (priority, at, message) = parse(record)?;
        if at.saturating_sub(self.line_at) > MAX_PAUSE {
            self.open = Open::Nothing;
        }
        let report = |level: Level, task| {
            let message = message.to_owned();
            Some(Report {
                level,
                message,
                task,
            })
        };
        let level = syslog_level(priority);
        let error = level.max(Level::Error);
        if let Some(victim) = oom_victim(message) {
            self.line_at = at;
            let group = match std::mem::take(&mut self.open) {
                Open::GroupKill => return self.begin(Open::GroupKill, at),
                Open::Victim(group) => Some(group),
                Open::Nothing | Open::Oops => None,
            };
            return report(error, Some(Task { group, ..victim }));
        }
        if let Some(open) = oom_preamble(message) {
            return self.begin(open, at);
        }
        let is_oops = OOPS_HEADS.iter().any(|head| message.starts_with(head));
        if matches!(self.open, Open::Oops) {
            if message.starts_with("---[ end trace") {
                return self.begin(Open::Nothing, at);
            } else if is_oops || priority <= ALERT {
                return self.begin(Open::Oops, at);
            }
        } else if is_oops {
            self.begin(Open::Oops, at);
            return report(error, None);
        }
        if let Some(task) = crashed_task(message) {
            // Any user can crash a program, so this opens no incident.
            return report(Level::Warning, Some(task));
        }
        let is_severe = level >= Level::Error || SEVERE_PHRASES.iter().any(|p| message.contains(p));
        match is_severe && !is_detail(message) {
            true => report(error, hung_task(message)),
            false => None,
        }
    }

    /// Records a line that states no report of its own.
    fn begin(&mut self, open: Open, at: Duration) -> Option<Report> {
        (self.open, self.line_at) = (open, at);
        None
    }
}

/// Parses `priority,sequence,microseconds,flags;message`, and keeps only the kernel's own records.
fn parse(record: &str) -> Option<(u32, Duration, &str)> {
    let (head, text) = record.split_once(';')?;
    let mut fields = head.split(',');
    // Above 7, the priority includes the facility of a program that writes to /dev/kmsg.
    let priority = fields.next()?.parse().ok().filter(|p| *p < 8)?;
    let at = Duration::from_micros(fields.nth(1)?.parse().ok()?);
    let message = text.lines().next()?.trim();
    (!message.is_empty()).then_some((priority, at, message))
}

fn task(pid: &str, name: &str) -> Option<Task> {
    Some(Task {
        pid: pid.parse().ok()?,
        name: name.to_owned(),
        group: None,
        is_oom_killed: false,
    })
}

/// Parses `Out of memory: Killed process 4711 (postgres) …`. The start of the message must match,
/// because other messages quote names that any user can choose.
fn oom_victim(message: &str) -> Option<Task> {
    let (head, rest) = message.split_once("Killed process ")?;
    let heads = [
        "",
        "Out of memory: ",
        "Out of memory (oom_kill_allocating_task): ",
        "Memory cgroup out of memory: ",
    ];
    let (pid, rest) = rest.split_once(" (").filter(|_| heads.contains(&head))?;
    Some(Task {
        is_oom_killed: true,
        ..task(pid, rest.rsplit_once(')')?.0)?
    })
}

/// Recognizes the lines that announce a kill.
fn oom_preamble(message: &str) -> Option<Open> {
    // The log escapes the backslash of a unit's name.
    let victim = |group: &str| Open::Victim(group.replace("\\x5c", "\\"));
    if let Some(summary) = message.strip_prefix("oom-kill:constraint=") {
        return Some(
            match summary.split(",task_memcg=").collect::<Vec<_>>()[..] {
                [_, rest] => victim(rest.split_once(",task=")?.0),
                // A user can give a delegated group a name that imitates the field.
                _ => Open::Nothing,
            },
        );
    }
    // Linux before 4.19 has this line instead of the summary.
    if let Some(rest) = message.strip_prefix("Task in ") {
        return Some(victim(rest.split_once(" killed as a result of limit")?.0));
    }
    if message.starts_with("Tasks in ") && message.ends_with("memory.oom.group set") {
        return Some(Open::GroupKill);
    }
    let is_header = message.contains(" invoked oom-killer: ");
    is_header.then_some(Open::Nothing)
}

/// Parses `INFO: task jbd2/sda1:231 blocked for more than 120 seconds.`
fn hung_task(message: &str) -> Option<Task> {
    let (subject, _) = message
        .strip_prefix("INFO: task ")?
        .rsplit_once(" blocked ")?;
    let (name, pid) = subject.rsplit_once(':')?;
    task(pid, name)
}

/// Parses `nginx[4711]: segfault at 0 …` and `traps: nginx[4711] general protection fault …`.
fn crashed_task(message: &str) -> Option<Task> {
    let (subject, _) = match message.strip_prefix("traps: ") {
        Some(rest) => rest.split_once("] ")?,
        None => message.split_once("]: segfault at ")?,
    };
    let (name, pid) = subject.rsplit_once('[')?;
    task(pid, name)
}

/// Returns whether a line only adds to another: a detail of a hung task, a row of the OOM killer's
/// table of processes, or the choice of a victim before Linux 5.1.
fn is_detail(message: &str) -> bool {
    let first_column = message
        .strip_prefix('[')
        .and_then(|row| row.split_once(']'));
    HUNG_TASK_DETAILS
        .iter()
        .any(|detail| message.starts_with(detail))
        || first_column.is_some_and(|(pid, _)| pid.trim().parse::<u32>().is_ok())
        || message.ends_with(" or sacrifice child")
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILLED: &str = "3 Memory cgroup out of memory: Killed process 71 (python3) total-vm:62kB";

    /// Takes lines of `PRIORITY MESSAGE`, 1 ms apart.
    fn reports(lines: &[&str]) -> Vec<Report> {
        let mut reports = Reports::default();
        let numbered = lines.iter().zip(1..).filter_map(|(line, n)| {
            let (priority, message) = line.split_once(' ').unwrap();
            reports.push(&format!("{priority},{n},{n}000,-;{message}\n SUBSYSTEM=x"))
        });
        numbered.collect()
    }

    fn groups(lines: &[&str]) -> Vec<String> {
        let tasks = reports(lines)
            .into_iter()
            .map(|report| report.task.unwrap());
        tasks.map(|task| task.group.unwrap_or_default()).collect()
    }

    fn summary(group: &str) -> String {
        format!(
            "6 oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=/,mems_allowed=0,\
             oom_memcg=/system.slice,task_memcg={group},task=python3,pid=71,uid=0"
        )
    }

    #[test]
    fn an_oom_kill_is_one_report_with_the_victims_group() {
        let lines = [
            "4 curl invoked oom-killer: gfp_mask=0xcc0(GFP_KERNEL), order=0, oom_score_adj=0",
            "4 CPU: 0 PID: 80 Comm: curl Not tainted 6.1.0-40-cloud-amd64 #1",
            "6 [     71]     0    71    15580    13340   155648        0             0 I/O error",
            &summary(r"/system.slice/a\x5cx2db.service"),
            KILLED,
        ];
        assert_eq!(groups(&lines), [r"/system.slice/a\x2db.service"]);
        let before_4_19 = [
            "6 Task in /docker/1f killed as a result of limit of /docker",
            "3 Memory cgroup out of memory: Kill process 71 (java) score 9 or sacrifice child",
            "3 Killed process 71 (java) total-vm:62kB",
        ];
        assert_eq!(groups(&before_4_19), ["/docker/1f"]);
    }

    #[test]
    fn a_group_applies_to_one_kill_and_a_killed_group_is_one_report() {
        let (a, b) = (summary("/a"), summary("/b"));
        assert_eq!(groups(&[&a, KILLED, KILLED]), ["/a", ""]);
        let all = "6 Tasks in /a are going to be killed due to memory.oom.group set";
        assert_eq!(
            groups(&[&a, KILLED, all, KILLED, KILLED, &b, KILLED]),
            ["/a", "/b"]
        );
        let forged = summary("/user.slice/x,task_memcg=/system.slice/db.service");
        assert_eq!(groups(&[&forged, KILLED]), [""]);
    }

    #[test]
    fn a_hung_task_and_a_crash_name_their_process() {
        let found = reports(&[
            "3 INFO: task kworker/u4:2:231 blocked for more than 30 seconds.",
            "3       Tainted: G        W          6.1.0-40-amd64 #1",
            "3 \"echo 0 > /proc/sys/kernel/hung_task_timeout_secs\" disables this message.",
            "6 Call Trace:",
            "6 nginx[4711]: segfault at 0 ip 00007f1c sp 00007ffd error 4 in libc.so.6[7f1c+155000]",
            "6 Code: 48 89 f8 <c5> fd 74 0f",
        ]);
        let tasks = found.into_iter().map(|r| (r.level, r.task));
        let expected = [
            (Level::Error, task("231", "kworker/u4:2")),
            (Level::Warning, task("4711", "nginx")),
        ];
        assert_eq!(tasks.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn an_oops_is_one_report_and_hides_no_other_error() {
        let lines = [
            "1 BUG: kernel NULL pointer dereference, address: 0000000000000008",
            "1 #PF: supervisor read access in kernel mode",
            "3 I/O error, dev sda, sector 2048",
            "4 Oops: 0000 [#1] PREEMPT SMP NOPTI",
            "4 ---[ end trace 0000000000000000 ]---",
            "4 general protection fault: 0000 [#2] SMP",
        ];
        let messages: Vec<_> = reports(&lines).into_iter().map(|r| r.message).collect();
        assert_eq!(messages, [0, 2, 5].map(|n| &lines[n][2..]));
    }

    #[test]
    fn a_report_without_an_end_expires() {
        let mut reports = Reports::default();
        assert!(
            reports
                .push("2,1,1000000,-;kernel BUG at fs/inode.c:612!")
                .is_some()
        );
        assert!(
            reports
                .push("1,2,9000000,-;md/raid1:md0: Disk failure on sdb")
                .is_some()
        );
    }

    #[test]
    fn minor_and_user_space_messages_are_ignored() {
        assert!(reports(&["6 eth0: renamed", "11 systemd[1]: failed", "x y"]).is_empty());
        assert_eq!(reports(&["6 eth0: NIC Link is Down"]).len(), 1);
        let quoted = format!("2 EXT4-fs error (device sda1): name={}", &KILLED[2..]);
        assert_eq!(reports(&[&quoted])[0].task, None);
    }
}
