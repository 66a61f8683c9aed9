//! Properties of the parsers of access logs and their formats.

use super::formats::Format;
use super::line::parse;
use hale_hostile::Parser;

pub(crate) const PARSER: Parser = Parser {
    name: "access_logs",
    seeds: || {
        LINES
            .iter()
            .map(|(line, _)| *line)
            .chain([CONFIGURATION])
            .map(Vec::from)
            .collect()
    },
    feed,
};

pub(super) const CONFIGURATION: &str = r#"
    log_format piped '$time_local|$status|'
                     '$request_method|$request_uri|${request_time}s';
    # log_format unused '$status';
    LogFormat "%t %D %a \"%r\" => %>s" timed
    log-format "%ci <%b/%s> %Ta %ST %{+Q}r"
"#;

/// The same request in each format, and whether the line has its duration.
pub(super) const LINES: [(&str, bool); 10] = [
    (
        r#"10.0.0.1 - - [01/Jan/2027:10:00:00 +0000] "GET /cart/17 HTTP/1.1" 503 19"#,
        false,
    ),
    (
        r#"shop:80 ::1 - ana [01/Jan/2027:10:00:00 +0000] "GET /cart/17 HTTP/2.0" 503 - "-" "curl""#,
        false,
    ),
    (
        r#"INFO:     10.0.0.1:4711 - "GET /cart/17 HTTP/1.1" 503 Service Unavailable"#,
        false,
    ),
    (
        r#"10.0.0.1:4711 [01/Jan/2027:10:00:00.120] in shop/a 0/0/1/2499/2500 503 19 - - ---- 1/1/0/0/0 0/0 "GET /cart/17 HTTP/1.1""#,
        true,
    ),
    (
        r#"{"request":{"remote_ip":"::1","method":"GET","uri":"/cart/17"},"duration":2.5,"size":0,"status":503}"#,
        true,
    ),
    (
        r#"{"req":{"method":"GET","url":"/cart/17"},"res":{"statusCode":503},"responseTime":2500}"#,
        true,
    ),
    (
        r#"{"request":"GET /cart/17 HTTP/1.1","status":"503","request_time":"2.500"}"#,
        true,
    ),
    ("01/Jan/2027:10:00:00 +0000|503|GET|/cart/17|2.500s", true),
    (
        r#"[01/Jan/2027:10:00:00 +0000] 2500000 ::1 "GET /cart/17 HTTP/1.1" => 503"#,
        true,
    ),
    (
        r#"10.0.0.1 <shop/a> 2500 503 "GET /cart/17 HTTP/1.1""#,
        true,
    ),
];

fn feed(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let formats = [Format::all_in(&text), Format::all_in(CONFIGURATION)].concat();
    for request in text
        .lines()
        .chain(LINES.map(|(line, _)| line))
        .filter_map(|line| parse(line, &formats))
    {
        assert!((100..600).contains(&request.status) && request.seconds.is_none_or(f32::is_finite));
    }
}
