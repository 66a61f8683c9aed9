use super::*;
use proptest::prelude::*;

#[test]
fn the_lines_of_a_rabbitmq_report_continue_its_first() {
    let begins = "2026-12-24 14:00:00.123456+00:00 [error] <0.412.0>";
    assert!(!parse(&format!("{begins} closing AMQP connection")).continues);
    assert!(parse(&format!("{begins}   crasher:")).continues);
    assert!(parse(begins).continues);
    assert!(!parse("ERROR <b>  bold").continues);
}

#[test]
fn common_loggers_are_recognized() {
    use Level::{Critical, Debug, Error, Info, Warning};
    for (line, level, message) in [
        (
            "2026-02-12 11:26:00.123 UTC [1234] app@shop FATAL:  sorry, too many clients already",
            Critical,
            "sorry, too many clients already",
        ),
        (
            "2026-02-12 11:26:00 UTC [9]: [1-1] user=,db= LOG:  checkpoint starting: time",
            Info,
            "checkpoint starting: time",
        ),
        (
            "2026-02-12 11:26:00 UTC [9] app@shop ERROR:  canceling statement due to user request",
            Info,
            "canceling statement due to user request",
        ),
        (
            "2026/02/12 11:26:00 [error] 123#123: *1 connect() failed (111: Connection refused)",
            Error,
            "connect() failed (111: Connection refused)",
        ),
        (
            "Feb 12 11:26:00 web-1 sshd[99]: Failed password for root",
            Warning,
            "Failed password for root",
        ),
        (
            "2026-02-12T11:26:00.123456+00:00 web-1 cron[1]: (root) CMD (true)",
            Info,
            "(root) CMD (true)",
        ),
        ("<11>Feb 12 11:26:00 web app: it broke", Error, "it broke"),
        (
            "2026-02-12 11:26:00,123 ERROR worker: it broke",
            Error,
            "worker: it broke",
        ),
        (
            r#"{"level":"warn","ts":1,"msg":"slow query"}"#,
            Warning,
            "slow query",
        ),
        (r#"{"level":50,"msg":"boom"}"#, Error, "boom"),
        (
            r#"time=2026-02-12T11:26:00Z level=error msg="no route" x=1"#,
            Error,
            "no route",
        ),
        (
            "2026-02-12 11:26:00,123 - app.db - ERROR - lost the pool",
            Error,
            "lost the pool",
        ),
        (
            "[Thu Feb 12 11:26:00.12 2026] [core:error] [pid 1:tid 2] [client 1.2.3.4:5] AH1: no file",
            Error,
            "AH1: no file",
        ),
        ("E0212 11:26:00.123456   12 pool.go:17] lost", Error, "lost"),
        (
            "1234:M 12 Feb 2026 11:26:00.123 # Can't save in background: fork",
            Warning,
            "Can't save in background: fork",
        ),
        (
            "[7] 2026/12/24 11:26:00.123456 [ERR] 127.0.0.1:4 - cid:8 - TLS handshake error: EOF",
            Info,
            "127.0.0.1:4 - cid:8 - TLS handshake error: EOF",
        ),
        (
            "/bin/sh: 1: /usr/local/bin/report: Permission denied",
            Warning,
            "/bin/sh: 1: /usr/local/bin/report: Permission denied",
        ),
        (
            "no database: [Errno -2] Name or service not known",
            Warning,
            "no database: [Errno -2] Name or service not known",
        ),
        ("DEBUG: hello", Debug, "hello"),
        (
            "kernel: Out of memory: Killed process 1",
            Critical,
            "kernel: Out of memory: Killed process 1",
        ),
        ("all is well", Info, "all is well"),
        ("finished with 0 errors", Info, "finished with 0 errors"),
    ] {
        let parsed = parse(line);
        assert_eq!((parsed.level, &*parsed.message), (level, message), "{line}");
    }
}

#[test]
fn stack_traces_and_details_continue_the_previous_line() {
    assert!(parse("\tat com.example.Main(Main.java:3)").continues);
    assert!(parse("2026-02-12 11:26:00 UTC [1] DETAIL:  Key (id)=(1)").continues);
    assert!(!parse("ERROR: x").continues);
}

proptest! {
    #[test]
    fn arbitrary_lines_do_not_panic(line in "\\PC{0,200}") {
        let _ = parse(&line);
    }

    #[test]
    fn log_like_lines_do_not_panic(
        line in "(<1>|\\[|\\{|E0212 )?(2026-02-12[ T]11:26:00|Feb 12 11:26:00)?[ :\\]\\[#*a-zäE=\"]{0,40}(: {0,2})[ -~]{0,20}"
    ) {
        let _ = parse(&line);
    }
}

/// Checks rows of `LEVEL ¦ MESSAGE ¦ LINE`. The message `*` is not compared.
fn check(options: Options<'_>, table: &str) {
    for row in table.lines().map(str::trim).filter(|row| !row.is_empty()) {
        let [name, message, line] = row.splitn(3, " ¦ ").collect::<Vec<_>>()[..] else {
            panic!("{row}");
        };
        let line = line.replace('␛', "\x1b");
        let parsed = parse_with(&line, options);
        assert_eq!(Some(parsed.level), level(name), "{line}");
        assert!(message == "*" || parsed.message == message, "{parsed:?}");
        assert!(parsed.conforms && !parsed.continues, "{line}");
    }
}

#[test]
fn structured_lines_have_the_level_that_they_state() {
    check(
        Options::default(),
        r#"
        info ¦ paid ¦ {"message":"paid","level":200,"level_name":"INFO"}
        info ¦ paid ¦ {"message":"paid","level":200}
        error ¦ lost ¦ {"message":"lost","level":400}
        error ¦ lost ¦ {"message":"lost","levelno":40}
        error ¦ lost ¦ {"short_message":"lost","level":3}
        info ¦ paid ¦ {"msg":"paid","level":0}
        warn ¦ slow ¦ {"message":"slow","severity":400}
        crit ¦ lost ¦ {"Body":"lost","SeverityNumber":21}
        error ¦ lost ¦ {"LogLevel":"Error","Message":"lost"}
        error ¦ lost ¦ {"@level":"error","@message":"lost"}
        error ¦ lost ¦ {"log":{"level":"error"},"message":"lost"}
        error ¦ lost ¦ {"log.level":"error","message":"lost"}
        error ¦ lost ¦ {"level":"ERROR","fields":{"message":"lost"}}
        crit ¦ lost ¦ {"t":{},"s":"F","ctx":"main","msg":"lost"}
        crit ¦ full ¦ {"error_severity":"FATAL","message":"full"}
        info ¦ * ¦ {"level":"info","msg":"retried after a fatal error"}
        info ¦ * ¦ {"msg":"saved","player":{"level":60}}
        info ¦ * ¦ {"status":200,"http_user_agent":"panic"}
        error ¦ * ¦ {"what":"unhandled exception"}
        error ¦ a long ¦ {"level":"error","msg":"a long\u00
        error ¦ lost ¦ {"level":"error","msg":"lost","stack":[{"fi
        error ¦ no "a" ¦ level=error ts=2026-03-04T10:15:02Z msg="no \"a\""
        info ¦ * ¦ ts=1 msg="set level=fatal error: x" level=info
        crit ¦ lost ¦ Mar  4 10:15:02 web shop[1]: {"level":"fatal","msg":"lost"}
        error ¦ lost ¦ <14>1 2026-03-04T10:15:02Z web shop 1 - - level=error msg=lost
        error ¦ lost ¦ Mar  4 10:15:02 web kubelet[1]: E0304 10:15:02.1 1 a.go:1] lost
        crit ¦ role "a", b ¦ 2026-03-04 10:15:02.114 UTC,"a","b",5,"[local]",6.3,1,"",2026-03-04 10:15:02 UTC,3/1,0,FATAL,28000,"role ""a"", b",,,
        "#,
    );
}

#[test]
fn text_lines_have_the_level_that_they_state() {
    check(
        Options::default(),
        r#"
        crit ¦ lost ¦ 2026-03-04 10:15:02 ␛[1;31mCRITICAL␛[0m lost
        error ¦ lost ¦ [2026-03-04 10:15:02] production.ERROR: lost
        crit ¦ shop:lost ¦ CRITICAL:shop:lost
        error ¦ lost ¦ ERROR 2026-03-04 10:15:02 lost
        info ¦ * ¦ INFO  [main] 2026-03-04 10:15:02,114 a fatal error was retried
        warn ¦ * ¦ [2026-03-04T10:15:02,114][WARN ][o.e.Node] slow
        error ¦ * ¦ [2026-03-04 10:15:02,114: ERROR/MainProcess] lost
        error ¦ Shop|lost ¦ 2026-03-04 10:15:02.1140|ERROR|Shop|lost
        error ¦ lost ¦ ERRO[0003] lost
        error ¦ lost ¦ 2026-03-04 10:15:02 [exec-1] [7f3] [u1] c.x.Cart - ERROR - lost
        error ¦ Shop.Cart[0] ¦ fail: Shop.Cart[0]
        error ¦ Verklemmung ¦ 2026-03-04 10:15:02.114 UTC [68] a@b FEHLER:  Verklemmung
        info ¦ * ¦ 2026-03-04T10:15:02.1Z 0 [Note] Aborted connection (Got an error reading)
        "#,
    );
    assert_eq!(parse(" WARN slow").level, Level::Warning);
}

#[test]
fn keywords_count_as_whole_words_outside_addresses() {
    check(
        Options::default(),
        r#"
        info ¦ * ¦ 192.0.2.7 - - [04/Mar/2026:10:15:02 +0000] "GET /a HTTP/1.1" 200 5 "-" "panic"
        info ¦ * ¦ GET /blog/hispanic-recipes 200
        info ¦ * ¦ GET /docs/ERROR 200
        info ¦ * ¦ fetched https://example.com/fatal-error?q=panic
        info ¦ * ¦ terror and exceptional fatalism
        info ¦ * ¦ rotated error.log and error_log
        info ¦ * ¦ done errors=0 failed=0 error=<nil>
        info ¦ * ¦ the level was set to CRITICAL
        error ¦ * ¦ finished with 10 errors
        error ¦ * ¦ sda reports an I/O error
        error ¦ * ¦ java.lang.NullPointerException
        error ¦ * ¦ the query returned SQLITE_ERROR
        warn ¦ * ¦ connect ECONNREFUSED 127.0.0.1:5432
        crit ¦ * ¦ shop invoked oom-killer
        crit ¦ * ¦ thread 'main' panicked at src/main.rs:1:1:
        "#,
    );
}

#[test]
fn a_configured_field_takes_precedence_and_its_absence_is_noted() {
    let options = Options {
        level_field: Some("app.grade"),
        ..Options::default()
    };
    check(
        options,
        r#"
        error ¦ lost ¦ {"level":"info","app":{"grade":"E"},"msg":"lost"}
        crit ¦ lost ¦ app.grade=2 msg=lost
        "#,
    );
    let other = parse_with(r#"{"level":"error"}"#, options);
    assert_eq!((other.level, other.conforms), (Level::Error, false));
}

fn unwrapped(lines: &[&str]) -> Vec<String> {
    let (mut unwrapper, mut all) = (Unwrapper::new(Format::Auto, 20), Vec::new());
    for line in lines {
        unwrapper.unwrap(line, |line| all.push(line.to_owned()));
    }
    all
}

#[test]
fn fragments_are_joined_per_stream_up_to_the_limit() {
    let cri = [
        "2026-03-04T10:15:02Z stdout P ERR",
        "2026-03-04T10:15:02Z stderr F other",
        "2026-03-04T10:15:02Z stdout F OR: 0123456789abcdef",
    ];
    assert_eq!(unwrapped(&cri), ["other", "ERROR: 0123456789abc"]);
    let docker = [
        r#"{"log":"FA","stream":"stderr","time":"t"}"#,
        r#"{"log":"TAL\n","stream":"stderr","time":"t"}"#,
        r#"{"log":"ERROR cut"#,
        r#"{"log":{"level":"x"}}"#,
    ];
    assert_eq!(unwrapped(&docker), ["FATAL", "ERROR cut", docker[3]]);
}

#[test]
fn the_lines_of_a_csvlog_record_continue_its_first() {
    let first = r#"2026-03-04 10:15:02.114 UTC,,,5,,6.3,1,,,,0,ERROR,42601,"bad",,,,,,"SELECT"#;
    let lines = unwrapped(&[first, r#"FATAL error",,"#, "next"]);
    let continues: Vec<_> = lines.iter().map(|line| parse(line).continues).collect();
    assert_eq!(continues, [false, true, false]);
}
