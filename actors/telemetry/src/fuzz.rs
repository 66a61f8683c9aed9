//! The fuzz targets for external input: datagrams, log lines, responses and kernel messages.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::config::LimitsConfig;
use crate::fold::{Folder, MAX_MESSAGE_BYTES, Origin};
use crate::lines::Splitter;
use crate::sensors::Found;
use crate::sources::{journal, kernel, statsd, syslog};
use crate::system_log::SystemLog;
use crate::{log_line, snapshot};
use hale_hostile::Parser;
use hale_model::template::MAX_TEMPLATE_BYTES;
use hale_model::{ConfigDuration, HostName, Level, Timestamp, redact};

/// The targets.
pub const PARSERS: &[Parser] = &[
    Parser {
        name: "statsd",
        seeds: || {
            vec![
                b"api.hits:3|c|@0.1|#code:500,canary\ntemp:-4|g\nusers:joe:x|s\nt:1:2.5:1e308|ms|c:abc|T165"
                    .to_vec(),
            ]
        },
        feed: datagrams,
    },
    crate::sources::prometheus::fuzz::TEXT,
    crate::sources::remote_write::fuzz::REMOTE_WRITE,
    Parser {
        name: "log_lines",
        seeds: lines,
        feed: log,
    },
    Parser {
        name: "syslog",
        seeds: || {
            let samples = include_str!("sources/syslog/samples.txt").lines();
            let samples = samples.filter(|line| !line.is_empty() && !line.starts_with([' ', '#']));
            let streams = [
                b"<11>Feb  3 11:26:00 db-1 app[7]: [hale token=\"s3\"] x\n7 <1>b\nc\n".to_vec(),
                b"<11>1 2026-02-12T11:26:00.1+01:00 h a 7 ID [hale@1 token=\"s3\"][o k=\"\\]\"] x"
                    .to_vec(),
            ];
            samples.map(Vec::from).chain(streams).collect()
        },
        feed: syslog_stream,
    },
    Parser {
        name: "journal_entry",
        seeds: || {
            let entry = r#"{"__CURSOR":"s=1","__REALTIME_TIMESTAMP":"1","PRIORITY":["3","6"],
                "MESSAGE":[[27,91,109,255],"x"],"_SYSTEMD_UNIT":"a.service","_HOSTNAME":"h2"}"#;
            vec![entry.into()]
        },
        feed: journal_entry,
    },
    Parser {
        name: "sensor_answers",
        seeds: || {
            vec![
                b"HTTP/1.1 200 OK\r\nServer: x\r\n\r\n".to_vec(),
                b"used_memory:1024\r\nmaxmemory:0\r\nrole:master\r\n".to_vec(),
                b"3,812,5140900,-;Out of memory: Killed process 4711 (postgres) total\n X=y"
                    .to_vec(),
                b"6,1,10,-;oom-kill:constraint=NONE,task_memcg=/a\\x5cb.service,task=a,pid=7\n\
                  3,2,20,-;Memory cgroup out of memory: Killed process 7 (a (b)) total-vm:1kB"
                    .to_vec(),
                b"3,1,10,-;INFO: task a:b:7 blocked for more than 120 seconds.\n\
                  6,2,20,-;a[7]: segfault at 0 ip 1\n1,3,30,-;Oops: 0002\n4,4,40,-;---[ end trace"
                    .to_vec(),
                b"1d2h3m4s5ms".to_vec(),
            ]
        },
        feed: answers,
    },
    crate::sources::kubernetes::fuzz::PARSER,
    crate::sources::aws::fuzz::PARSER,
    Parser {
        name: "otlp",
        seeds: crate::sources::otlp::fuzz::seeds,
        feed: crate::sources::otlp::fuzz::feed,
    },
];

const MAX_SERIES: usize = 64;
const MAX_LINE_BYTES: usize = 4096;

fn datagrams(bytes: &[u8]) {
    for metric in statsd::datagram(bytes).flatten() {
        assert!(metric.name.len() <= statsd::MAX_NAME_BYTES && !metric.values.is_empty());
        assert!(metric.tags.len() <= statsd::MAX_TAGS);
        assert!(metric.rate > 0.0 && metric.rate <= 1.0);
    }
    let mut aggregate = statsd::Aggregate::new(MAX_SERIES);
    for _ in 0..2 {
        aggregate.datagram(bytes);
        let (samples, _) = aggregate.flush();
        for sample in &samples {
            assert!(
                sample.value.is_finite() && sample.series.is_within_limits(),
                "{sample:?}"
            );
        }
        let host = HostName::new("h").unwrap();
        let _ = snapshot::build(&host, "test", &[].into(), samples.iter(), vec![]);
    }
}

/// Passes a log to `take`, and checks the series and events that result.
fn shared_log(take: &mut dyn FnMut(&mut SystemLog)) {
    let mut log = SystemLog::selected("fuzz", Level::Debug, &LimitsConfig::default());
    take(&mut log);
    let mut found = Found::default();
    log.flush(Timestamp::default(), &mut found);
    assert!(found.samples.iter().all(|s| s.series.is_within_limits()));
    for event in found.events {
        assert!(event.message.len() <= MAX_MESSAGE_BYTES);
        assert!(!event.origin.contains(char::is_control));
    }
}

fn syslog_stream(bytes: &[u8]) {
    shared_log(&mut |log| {
        let mut take = |frame: &[u8]| {
            assert!(frame.len() <= MAX_LINE_BYTES);
            let raw = String::from_utf8_lossy(frame);
            let (raw, _) = syslog::take_token(&raw);
            let message = syslog::Message::parse(&raw);
            syslog::Router::default().route(&message, None, log, Timestamp::default());
        };
        let mut framer = syslog::Framer::new(MAX_LINE_BYTES);
        framer.feed(bytes, &mut take);
        framer.finish(&mut take);
    });
}

fn journal_entry(bytes: &[u8]) {
    let filter = journal::Filter {
        own_process: "hale".into(),
        reads_other_hosts: true,
        ..journal::Filter::default()
    };
    if let Some(entry) = journal::Entry::parse(&String::from_utf8_lossy(bytes)) {
        shared_log(&mut |log| filter.route(&entry, log, Timestamp::default()));
    }
}

fn lines() -> Vec<Vec<u8>> {
    [
        "2026-02-12 11:26:00.123 UTC [4711] app@shop FATAL:  sorry, too many clients already",
        "2026/02/12 11:26:00 [error] 12#12: *3 connect() failed (111: refused), client: 10.0.0.1",
        "<11>1 Feb 12 11:26:00 db-1 kernel[1]: EXT4-fs error (device sda1): it's \"gone\"",
        "1234:M 12 Feb 2026 11:26:00.123 # WARNING overcommit_memory is set to 0!",
        r#"{"level":50,"msg":"password=\"hunter2\" for 550e8400-e29b-41d4-a716-446655440000"}"#,
        "E0212 11:26:00.123456  12 file.go:1] dial tcp 10.0.0.1:443: i/o timeout",
        "level=error ts=1 msg=\"postgres://u:p@h/db is down\" token: ghp_0123456789abcdef",
        "[Thu Feb 12 11:26:00.1 2026] [core:error] [pid 1:tid 2] [client ::1:5] AH00037: x",
        "\tat com.shop.Cart.add(Cart.java:42)",
    ]
    .map(|line| format!("{line}\n").into_bytes())
    .into()
}

/// Checks that chunk boundaries do not change the lines, and that events stay within their limits.
fn log(bytes: &[u8]) {
    let mut whole = vec![];
    let mut splitter = Splitter::new(MAX_LINE_BYTES);
    let mut take = |line: &str| whole.push(line.to_owned());
    splitter.feed(bytes, &mut take);
    splitter.finish(&mut take);
    let mut pieces = vec![];
    let mut splitter = Splitter::new(MAX_LINE_BYTES);
    let mut take = |line: &str| pieces.push(line.to_owned());
    bytes
        .chunks(7)
        .for_each(|piece| splitter.feed(piece, &mut take));
    splitter.finish(&mut take);
    assert_eq!(whole, pieces);
    let origin = Origin {
        path: "/var/log/x".into(),
        service: None,
        min_level: Level::Debug,
    };
    let mut folder = Folder::new(16, 16);
    for line in &whole {
        let parsed = log_line::parse(line);
        let masked = redact::text(&parsed.message);
        // Redacted text has nothing left to redact.
        assert!(redact::text(&masked).len() <= masked.len() + redact::MASK.len());
        folder.take(&origin, line, Timestamp::from_secs(1));
    }
    let (_, events, _) = folder.flush();
    assert!(events.len() <= 16);
    for event in events {
        assert!(event.template.len() <= MAX_TEMPLATE_BYTES);
        assert!(event.message.len() <= MAX_MESSAGE_BYTES);
    }
}

fn answers(bytes: &[u8]) {
    if let Some(status) = hale_services::health::status(bytes) {
        assert!((100..600).contains(&status));
    }
    let text = String::from_utf8_lossy(bytes);
    let info = hale_host::clients::redis::parse_info(&text);
    assert!(info.values().filter_map(|v| v.as_f64()).all(f64::is_finite));
    let mut reports = kernel::report::Reports::default();
    for record in text.lines() {
        if let Some(report) = reports.push(record) {
            assert!(record.contains(&report.message));
            assert!(report.task.is_none_or(|task| record.contains(&task.name)));
        }
    }
    if let Ok(span) = text.parse::<ConfigDuration>() {
        assert_eq!(span.to_string().parse(), Ok(span));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold;

    fn hold_all(names: &[&str]) {
        for name in names {
            hold(PARSERS.iter().find(|parser| parser.name == *name).unwrap());
        }
    }

    #[test]
    fn arbitrary_datagrams_are_handled() {
        hold_all(&["statsd", "syslog"]);
    }

    #[test]
    fn arbitrary_prometheus_input_is_handled() {
        hold_all(&["prometheus_text", "remote_write"]);
    }

    #[test]
    fn arbitrary_logs_are_handled() {
        hold_all(&["log_lines", "journal_entry"]);
    }

    #[test]
    fn arbitrary_responses_and_kernel_messages_are_handled() {
        hold_all(&["sensor_answers"]);
    }
}
