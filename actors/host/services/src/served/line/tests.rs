use super::*;
use crate::served::fuzz::{CONFIGURATION, LINES};

fn parsed(configuration: &str, line: &str) -> Request {
    parse(line, &Format::all_in(configuration)).unwrap_or_else(|| panic!("no request in {line}"))
}

fn client(address: &str) -> u32 {
    parsed("", &format!(r#"{address} "GET / HTTP/1.1" 200 1"#)).client
}

/// Checks that a line is a failed request for a cart, and whether it has the duration of 2.5 s.
fn check(configuration: &str, line: &str, has_duration: bool) {
    let request = parsed(configuration, line);
    assert_eq!(
        (request.status, request.route),
        (503, route("GET", "/cart/9")),
        "{line}"
    );
    assert_eq!(
        request.seconds.map(|seconds| (seconds * 10.0).round()),
        has_duration.then_some(25.0),
        "{line}"
    );
}

#[test]
fn every_format_gives_the_status_the_route_and_the_duration() {
    for (line, has_duration) in LINES {
        check(CONFIGURATION, line, has_duration);
    }
}

#[test]
fn a_value_may_contain_its_delimiter_or_be_missing() {
    for (configuration, line) in [
        (
            r#"log_format a '$remote_addr "$request" $upstream_addr $status $request_time';"#,
            r#"::1 "GET /cart/17 HTTP/1.1" 10.0.0.5:80, 10.0.0.6:80 503 2.500"#,
        ),
        (
            "log_format a '$request $upstream_status $status $request_time $bytes_sent $pid';",
            "GET /cart/17 HTTP/1.1 502, 504 : 200 503 2.500 19 7",
        ),
        (
            "log_format a '$http_x_forwarded_for,$request,$upstream_status,$status,$request_time';",
            "10.0.0.1, 10.0.0.2,GET /cart/17 HTTP/1.1,502, 200,503,2.500",
        ),
        (
            "log_format a '$http_user_agent $request_method $scheme://$host$uri$is_args$args $status $request_time';",
            "Mozilla/5.0 (X11; Linux) Firefox GET https://shop.example/cart/17 503 2.500",
        ),
        (
            r#"LogFormat "%{%Y-%m-%d %H:%M:%S}t %a %m %U%q %>s %B %D" dated"#,
            "2027-01-02 10:00:00 ::1 GET /cart/17 503 19 2500000",
        ),
        (
            r#"LogFormat "%{%Y%m%d,%H%M%S}t,%h,%D,\"%r\",%B,%>s" commas"#,
            r#"20270102,100000,::1,2500000,"GET /cart/17 HTTP/1.1",200,503"#,
        ),
        (
            r#"CustomLog "|/usr/bin/rotatelogs /l/a 60" "%{%c}t %!200{Referer}i %>s %Dus %r""#,
            "Sat Jan  2 10:00:00 2027 - 503 2500000us GET /cart/17 HTTP/1.1",
        ),
        (
            r#"log-format "%ci:%cp %Ta %ST %hr %hs %{+Q}r""#,
            r#"::1:40000 2500 503 "GET /cart/17 HTTP/1.1""#,
        ),
        (
            r#"log-format "%ci:%cp %Ta %ST %hr %hs %{+Q}r""#,
            r#"::1:40000 2500 503 {Mozilla/5.0 (X11; Linux)|shop} "GET /cart/17 HTTP/1.1""#,
        ),
    ] {
        check(configuration, line, true);
    }
}

#[test]
fn a_format_may_be_written_in_any_way_that_its_server_accepts() {
    let line = "2500;503;GET;/cart/17";
    for configuration in [
        "LogFormat \"%{ms}T;%>s;\\\n%m;%U\" wrapped",
        "LogFormat \\\r\n  \"%{ms}T;%>s;\\\r\n%m;%U\" wrapped\r\n",
        "\tlogformat '%{ms}T;%>s;%m;%U' lower",
        "  log-format %Ta;%ST;%HM;%HU # unquoted",
        r"log-format %{+E}o\ %Ta;%ST;%HM;%HU",
    ] {
        check(configuration, line, true);
        let in_syslog = format!("Jan  2 10:00:00 web-1 server[12]: {line}");
        check(configuration, &in_syslog, true);
    }

    for configuration in [
        "log_format a '$request_time;' # it's first\n  # '$pid;'\n \"$status;$request_method;$uri\";",
        "http { log_format\n a\n escape=none\n '${request_time};$status;$request_method;' $uri; }",
    ] {
        check(configuration, "2.500;503;GET;/cart/17", true);
    }
}

#[test]
fn the_usual_formats_of_servers_and_frameworks_need_no_configuration() {
    for line in [
        "[GIN] 2027/01/02 - 16:13:56 |\x1b[97;41m 503 \x1b[0m|  2.5s |  10.0.0.1 | GET  \"/cart/17\"",
        "16:13:56 | 503 |  2.5s | 10.0.0.1 | GET | /cart/17 | -",
        "\x1b[0mGET /cart/17 \x1b[31m503\x1b[0m 2500.000 ms - 19\x1b[0m",
        "::1 - GET /cart/17 HTTP/1.1 503 200 - 2500.000 ms",
        "[W 270102 16:13:56 web:2271] 503 GET /cart/17 (::1) 2500.00ms",
        "[pid: 7|app: 0|req: 1/1] ::1 () {34 vars in 400 bytes} [Sat Jan  2 16:13:56 2027] GET /cart/17 => generated 200 bytes in 2500 msecs (HTTP/1.1 503) 2 headers",
        "2027/01/02 16:13:56 [I] router: completed GET /cart/17 for 10.0.0.1:0, 503 Service Unavailable in 2500.0ms @ cart.go:3",
        r#"2027/01/02 16:13:56 "GET http://shop/cart/17 HTTP/1.1" from 10.0.0.1:4711 - 503 19B in 2.5s"#,
        r#"::1 - - [02/Jan/2027:16:13:56 +0000] "GET /cart/17 HTTP/1.1" 503 19 "-" "-" 4 "shop@file" "http://10.0.0.5" 2500ms"#,
        r#"[2027-01-02T16:13:56.000Z] "GET /cart/17 HTTP/2" 503 UF 0 19 2500 - "-" "curl" "id" "shop" "10.0.0.5:80""#,
        "2027/01/02 16:13:56.345\tERROR\thttp.log.access.log1\thandled request\t{\"request\": {\"method\": \"GET\", \"uri\": \"/cart/17\"}, \"duration\": 2.5, \"status\": 503}",
        r#"0|shop | 2027-01-02T16:13:56: {"req":{"method":"GET","url":"/cart/17","query":{"status":"200"}},"res":{"statusCode":503},"responseTime":2500}"#,
        r#"{"OriginStatus":200,"DownstreamStatus":503,"Duration":2500000000,"RequestMethod":"GET","RequestPath":"/cart/17"}"#,
        r#"{"response_code":503,"response_flags":"UF","duration":2500,"method":"GET","path":"/cart/17"}"#,
        r#"{"status":"error","http":{"request":{"method":"GET"},"response":{"status_code":503}},"url.path":"/cart/17","latency":"2.5s"}"#,
        r#"{"log":"GET /cart/17 503 19 - 2500 ms\n","stream":"stdout"}"#,
        r#"t=1 msg="Request status=200" method=GET path=/cart/17 status=503 duration=2.5s"#,
    ] {
        check("", line, true);
    }

    for line in [
        "::1 - - [02/Jan/2027 16:13:56] \"\x1b[35m\x1b[1mGET /cart/17 HTTP/1.1\x1b[0m\" 503 -",
        r#"- -  02/Jan/2027:16:13:56 +0000 "GET /cart/17" 503"#,
        r#""shop.example" ::1 "GET /cart/17 HTTP/1.1" 503 19"#,
        "[Sat Jan  2 16:13:56 2027] 10.0.0.1:4711 [503]: GET /cart/17",
    ] {
        check("", line, false);
    }
}

/// Returns a line of HAProxy's `httplog`, and the configuration that spells that format out.
fn httplog(client: &str, outcome: &str, target: &str) -> [Request; 2] {
    let spelled_out = r#"log-format "%ci:%cp [%tr] %ft %b/%s %TR/%Tw/%Tc/%Tr/%Ta %ST %B %CC %CS %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq %hr %hs %{+Q}r""#;
    let line = format!(
        r#"{client} [02/Jan/2027:10:00:00.120] in shop/a {outcome} 1/1/0/0/0 0/0 "GET {target} HTTP/2.0""#
    );
    ["", spelled_out].map(|configuration| parsed(configuration, &line))
}

#[test]
fn whole_urls_and_addresses_without_brackets_keep_routes_and_clients_apart() {
    for (logged, address) in [
        ("198.51.100.1:40000", "198.51.100.1"),
        ("::ffff:198.51.100.1:40000", "198.51.100.1"),
        ("2001:db8::1:40000", "2001:db8::1"),
        ("2001:db8::2:4000", "2001:db8::2"),
    ] {
        let outcome = "0/0/1/2/3 200 19 - - ----";
        for request in httplog(logged, outcome, "https://shop.example/cart/17") {
            assert_eq!(request.client, client(address), "{logged}");
            assert_eq!(request.route, route("GET", "/cart/9"));
        }
    }
    assert_ne!(route("GET", "https://a/cart"), route("GET", "https://a/x"));
}

#[test]
fn each_server_has_its_mark_for_a_client_that_left() {
    for (outcome, status) in [
        ("0/0/1/-1/4000 -1 0 - - CH--", ABANDONED),
        ("0/0/1/-1/4000 400 0 - - CH--", ABANDONED),
        ("0/-1/-1/-1/40 503 0 - - CQ--", ABANDONED),
        ("0/-1/-1/-1/4000 503 0 - - CQ--", 503),
        ("0/0/1/2/4000 200 90 - - CD--", 200),
    ] {
        let statuses = httplog("::1:40000", outcome, "/").map(|request| request.status);
        assert_eq!(statuses, [status; 2], "{outcome}");
    }

    let apache = r#"LogFormat "%h \"%r\" %>s %X" ended"#;
    assert_eq!(parsed(apache, r#"::1 "GET / HTTP/1.1" 200 +"#).status, 200);
    for line in [
        r#"::1 "GET / HTTP/1.1" 200 X"#,
        r#"::1 - - [t] "GET / HTTP/1.1" 499 0"#,
        r#"[2027-01-02T16:13:56.000Z] "GET / HTTP/1.1" 0 DC 0 0 4000 - "-" "curl""#,
        r#"{"request":{"method":"GET","uri":"/"},"duration":4,"status":0}"#,
        r#"{"DownstreamStatus":499,"RequestMethod":"GET","RequestPath":"/"}"#,
    ] {
        assert_eq!(parsed(apache, line).status, ABANDONED, "{line}");
    }
}

#[test]
fn the_lifetime_of_a_websocket_is_no_duration() {
    for (method, status) in [("GET", 101), ("CONNECT", 200), ("GET", 0)] {
        let line =
            format!(r#"{{"method":"{method}","uri":"/live","request_time":90,"status":{status}}}"#);
        assert_eq!(parsed("", &line).seconds, None, "{line}");
    }
}

#[test]
fn a_client_cannot_forge_a_status_and_other_lines_are_no_requests() {
    let formats = Format::all_in("log_format a '$remote_addr $host $status $http_user_agent';");
    let status = |line| parse(line, &formats).map(|request| request.status);
    for line in [
        r#"::1 - - [t] "GET /a HTTP/1.1\" 500 1 HTTP/1.1" 400 5"#,
        r#"::1 - GET /a 200 [t] "GET /a HTTP/1.1" 400 5"#,
        r#"[GIN] 16:13:56 | 400 | 1ms | ::1 | GET "/a 500 b""#,
    ] {
        let request = parse(line, &[]).unwrap();
        assert_eq!(request.status, 400, "{line}");
    }

    for line in [
        r#"::1 - - [t] "GET / HTTP/1.1" 500 5 "-" "hale""#,
        r#"::1 - - [t] "\x16\x03" 400 0 "-" "a GET /a 500 b""#,
        r#"[error] failed, client: ::1, request: "GET / HTTP/1.1", host: "a""#,
        r#"{"status": 500, "url": "https://partner.example/"}"#,
        r#"{"status": 0, "path": "/usr/bin/convert"}"#,
        r#"HTTP Request: GET https://partner.example/a "HTTP/1.1 500 Internal Server Error""#,
        "cannot GET /a after 500 attempts",
        "slow: GET /a in 500 ms",
        r#"Started GET "/a" for ::1 at 2027-01-02 16:13:56 +0000"#,
    ] {
        assert_eq!(status(line), None, "{line}");
    }
}

#[test]
fn a_forward_proxy_answers_for_its_own_denials_and_not_for_other_servers() {
    let read = |outcome: &str, url: &str| {
        let line =
            format!("1798956088.648   2500 10.0.0.5 {outcome} 312 GET {url} - HIER_NONE/- -");
        parse(&line, &[])
    };
    let served = read("TCP_MISS/302", "http://a.example/feed").unwrap();
    assert_eq!((served.status, served.seconds), (200, None));
    assert_eq!(served.client, client("10.0.0.5"));

    let denied = read("TCP_DENIED/403", "http://a.example/").unwrap();
    assert_eq!((denied.status, denied.route), (403, served.route));
    let blocked = read("TCP_DENIED/403", "http://b.example/feed").unwrap();
    assert_ne!(blocked.route, served.route);

    for outcome in ["TCP_MISS/403", "TCP_MISS/503", "TCP_DENIED/407"] {
        assert_eq!(read(outcome, "http://a.example/"), None, "{outcome}");
    }
}
