use super::*;
use proptest::prelude::*;
use serde_json::json;

/// Checks that exactly the parts between `«` and `»` are masked.
#[track_caller]
fn check(marked: &str) {
    check_with(text, marked);
}

#[track_caller]
fn check_output(marked: &str) {
    check_with(output, marked);
}

#[track_caller]
fn check_with(redact: fn(&str) -> Cow<'_, str>, marked: &str) {
    let input = marked.replace(['«', '»'], "");
    let parts = marked.split(['«', '»']).enumerate();
    let expected: String = parts
        .map(|(n, part)| if n % 2 == 1 { MASK } else { part })
        .collect();
    assert_eq!(redact(&input), expected);
    assert_eq!(redact(&expected), expected, "a second pass changes it");
}

#[test]
fn named_values_are_masked_in_every_usual_notation() {
    [
        "login with password=«hunter2» is not possible",
        "setting SECRET_KEY=«abc» is too short, SECRET_KEY_BASE=«def»",
        "DB_PASS=«abc» PGPASSWORD=«d,e;f» MYSQL_PWD=«g» REDISCLI_AUTH=«h»",
        "aws_secret_access_key = «wJalr/K7+x»",
        r#"{"apiKey": "«abc def»", "n": 1, "clientSecret":"«a\"b»"}"#,
        r#"body="{\"user\":\"a\",\"password\":\"«abc»\"}""#,
        r#"{"password"=>"«abc»"} :token => '«def»' user[password]=«ghi»"#,
        "GET /health?token=«abc»&user=joe&X-Amz-Signature=«def» HTTP/1.1",
        "Server=db;Pwd=«abc»;Database=shop",
        "<password>«abc»</password> X-Api-Key: «def»",
        "password: \"«never closed»",
    ]
    .into_iter()
    .for_each(check);
}

#[test]
fn command_lines_lose_their_passwords() {
    [
        "job ['backup', '--password', '«abc»'] ended with 2",
        "vault login --token «abc» --verbose",
        "mysqldump -u shop -p«abc» shop ended with 2",
        "mysql -uroot -p'«a b»' -e 'SELECT 1'",
        "redis-cli -h db -a «abc» ping; sshpass -p «def» ssh db",
        "curl -s -u shop:«abc» http://db/",
        "redis-server --requirepass «abc»",
    ]
    .into_iter()
    .for_each(check);
}

#[test]
fn urls_headers_statements_and_tokens_lose_their_secrets() {
    [
        "amqp://shop:«x@y»@mq.example/ redis://:«abc»@db:6379 mysql://a:«b/c»@db/x",
        "shop:«abc»@tcp(db:3306)/shop",
        "Authorization: Token «abc» was refused",
        r#"{"Authorization":"Basic «YTpi»","Accept":"*/*"}"#,
        "Cookie: «sid=abc; theme=dark»",
        "sent Bearer «abcdef123456» twice",
        "CREATE USER 'a'@'%' IDENTIFIED BY '«it''s»' REQUIRE SSL",
        "ALTER ROLE x PASSWORD '«top secret»'",
        "key «AKIAIOSFODNN7EXAMPLE» and «ghp_0123456789abcdef» used",
        "-----BEGIN RSA PRIVATE KEY-----«\nMIIE\n»-----END RSA PRIVATE KEY-----",
        "https://hooks.slack.com/services/«T0/B0/abc» answered 500",
    ]
    .into_iter()
    .for_each(check);
}

#[test]
fn personal_data_is_masked() {
    [
        "mail to <«ada.l+shop@example.co.uk»> and '«josé@example.com»' bounced",
        "GET http://shop:8080/users/«ada@example.com»?cc=«bob%40example.com»",
        "card «4111111111111111», «5500-0000-0000-0004», «3782 822463 10005» declined",
        "order 2026 «4111 1111 1111 1111» 12",
        "applicant «078-05-1120», ssn=«078051120»",
    ]
    .into_iter()
    .for_each(check);
}

#[test]
fn ordinary_diagnostics_stay_readable() {
    [
        "password authentication failed for user \"joe\"",
        "systemd unit postgresql@15-main.service failed: result exit-code",
        "open /etc/passwd: permission denied; /run/secrets/db_pass: no such file",
        "passed=3 bypass=true tokens=5 key=cart:7 password_file=/etc/x proxy_pass: http://a",
        "token-service: connection refused",
        "Basic authentication failed at postgres://hale@db.example.com/postgres",
        "psql --no-password --command x; mysql --port=3306 -P 3307; mkdir -p /srv/a",
        "id 4111111111111112 at 1772619302000 and 20260304101502, ratio 0.4111111111111111",
        "2026-03-04 10:15:02 request 550-12-3456-7 from 10.0.0.1:443",
    ]
    .into_iter()
    .for_each(check);
}

#[test]
fn a_url_in_a_services_output_is_reduced_to_its_route() {
    [
        "[ERROR] Error handling request /reset/«MTc/c1f0e7a94b6d42e8a3957d20/»",
        "Error handling request /download?«sig=Hn4Tb7Ye2Wq9Xs5K»",
        "Internal Server Error: /accounts/confirm/«MTc:1rXk2p:Zq8xT3vLm9Rw/»",
        "Exception on /invite/«qwhzkrtplmnbvcxs» [GET], Not Found: /home/feed?«k=abc»",
        r#""GET /api/v2/share/«AbCdEfGh» HTTP/1.1" 500 7 "https://shop.example/s/«9f3k»""#,
        "referrer: https://mail.example/Open/«kqzXvtRmwPbn»",
        r#"Started POST "/otp/«482913»" for ::1"#,
        r#"{"url":"\/hook\/«T0\/B7?a=1\u0026b=2»","originalUrl":"/«x9»","path":"/t/«0a1b2c3d4e»"}"#,
        r#"upstream: "http://unix:/run/shop.sock:/getFile/«7»", referrer: "https://a.example?«k»""#,
        "failed to fetch (https://files.example/a/b/c/d/«e»), then wss://h:8443/feed#«abc».",
        r#"open() "/var/www/dl/«Zq8xT3vLm9Rw»" failed, request: "GET /dl/«Zq8xT3vLm9Rw» HTTP/1.1""#,
        "GET /health?«token=abc&user=joe» with password=«hunter2»",
    ]
    .into_iter()
    .for_each(check_output);
}

#[test]
fn files_addresses_and_plain_routes_stay_readable_in_a_services_output() {
    [
        r#"File "/srv/shop/releases/20260304101502/lib/python3.11/views.py", line 3"#,
        "at load (/code/a1b2c3d4e5/index.js:10:5) from file:///opt/a1b2c3d4e5/main.mjs",
        r#"unknown directive "lisen" in /etc/nginx/sites-enabled/shop2026:12"#,
        "could not write /pgdata/15/main/base: No space left, see /var/lib/docker/3f9a1c7e5b2d",
        "GET http://127.0.0.1:8080/api/v1/healthz failed; postgres://db:5432/shop2 is down",
        "task_memcg=/system.slice/docker-3f9a1c7e5b2d.scope, 3/4 done, why? a / b #12345678",
    ]
    .into_iter()
    .for_each(check_output);
}

#[test]
fn an_operators_link_is_kept_and_a_commands_is_not() {
    let link = "see https://tickets.example/browse/OPS-1234?focus=7";
    assert_eq!(text(link), link);
    assert_eq!(
        output_value(json!({"stdout": [link]})),
        json!({"stdout": ["see https://tickets.example/browse/***"]})
    );
}

#[test]
fn field_names_and_argument_lists_identify_secrets() {
    let input = json!({
        "rows": [{"password": "a", "card": 4_111_111_111_111_111_u64, "total": 97, "ok": true}],
        "argv": ["/usr/bin/redis-cli", "-a", "b", "--pass", "c", "ping"],
        "connect": ["-uroot", "-pd"],
        "env": [["DB_PASS", "e"], ["LANG", "C"]],
        "find": ["find", "/", "-path", "/proc", "-prune"],
    });
    let expected = json!({
        "rows": [{"password": MASK, "card": MASK, "total": 97, "ok": true}],
        "argv": ["/usr/bin/redis-cli", "-a", MASK, "--pass", MASK, "ping"],
        "connect": ["-uroot", "-p***"],
        "env": [["DB_PASS", MASK], ["LANG", "C"]],
        "find": ["find", "/", "-path", "/proc", "-prune"],
    });
    assert_eq!(value(input), expected);
}

#[test]
fn configured_patterns_mask_a_match_or_its_secret_group() {
    let compile = |all: &[&str]| {
        let all: Vec<String> = all.iter().map(|p| (*p).to_owned()).collect();
        Patterns::compile(&all)
    };
    let patterns = compile(&[r"MRN-\d+", r"patient (?<secret>\w+)"]).unwrap();
    assert_eq!(patterns.redact("patient Zoë, MRN-77"), "patient ***, ***");
    assert!(compile(&["("]).unwrap_err().contains("not a valid"));
    assert!(compile(&["a*"]).unwrap_err().contains("empty string"));
    assert!(compile(&["a"; MAX_PATTERNS + 1]).is_err());
}

proptest! {
    #[test]
    fn a_password_never_survives(
        user in "[a-z]{1,8}",
        secret in "Q9[A-Za-z0-9!#$%^*_+@-]{6,20}",
        before in "[ a-z]{0,20}",
    ) {
        for line in [
            format!("{before} amqps://{user}:{secret}@h:5671/v"),
            format!("{before} db_password: {secret} end"),
            format!("{before} --api-key {secret}"),
        ] {
            prop_assert!(!text(&line).contains("Q9"), "{line}");
        }
    }

    #[test]
    fn a_token_in_a_url_never_survives(
        token in "[A-Za-z0-9_-]{4,30}Q9[A-Za-z0-9]{4}",
        route in "(/[a-z]{1,3}q){0,5}/(|\\?id=)",
        before in "(GET |https://shop|request |Server Error: |path=)",
    ) {
        let line = format!("{before}{route}{token} failed");
        prop_assert!(!output(&line).contains("Q9"), "{line}");
    }

    #[test]
    fn no_text_causes_a_panic(line in r#"(GET /|http://|\?|/|password|-p|mysql|://|@|[\\"':=, é4-]|\PC){0,60}"#) {
        let _ = output(&line);
    }
}
