use super::*;
use serde_json::json;

/// Returns a connection on which the server has sent `reply` and nothing more.
async fn replying(reply: &str) -> (Connection, tokio::io::DuplexStream) {
    let (client, mut server) = tokio::io::duplex(1 << 20);
    server.write_all(reply.as_bytes()).await.unwrap();
    server.shutdown().await.unwrap();
    (Connection::over(Box::new(client)), server)
}

async fn reply(text: &str) -> io::Result<Value> {
    let (mut connection, _server) = replying(text).await;
    connection.send(&["PING"]).await
}

#[tokio::test]
async fn replies_become_json() {
    let nested = "*4\r\n+OK\r\n:-3\r\n$-1\r\n*1\r\n$4\r\na\r\nb\r\n";
    let expected = json!(["OK", -3, null, ["a\r\nb"]]);
    assert_eq!(reply(nested).await.unwrap(), expected);
}

#[tokio::test]
async fn an_invalid_or_oversized_reply_is_an_error() {
    let (deep, long) = ("*1\r\n".repeat(100), ":1\r\n".repeat(100_000));
    let long = format!("*100000\r\n{long}");
    for text in [
        "",
        "é",
        "$5\r\nab",
        "$9999999999\r\n",
        "*-2\r\n",
        &deep,
        &long,
    ] {
        assert!(reply(text).await.is_err(), "{text:.20}");
    }
}

#[tokio::test]
async fn error_replies_show_the_state_of_the_server() {
    for (text, expected) in [
        ("-LOADING Redis is loading the dataset", Refusal::Starting),
        ("-BUSY Redis is busy running a script.", Refusal::Busy),
        ("-ERR max number of clients reached", Refusal::Full),
        ("-NOAUTH Authentication required.", Refusal::Denied),
    ] {
        let error = classify(&reply(text).await.unwrap_err());
        assert_eq!(error, Error::Connect(expected, text[1..].into()));
    }
}

#[tokio::test]
async fn a_rejected_login_does_not_quote_the_password() {
    let text = "-ERR unknown command 'AUTH', with args beginning with: 'sesame' \r\n";
    let (mut connection, _server) = replying(text).await;
    let error = connection.log_in(None, "sesame").await.unwrap_err();
    assert!(!error.to_string().contains("sesame"), "{error}");
}

#[test]
fn info_is_typed() {
    let text = "# Server\r\nredis_version:7.0.15\r\nredis_git_sha1:00000000\r\nrun_id:12e4\r\n\
                mem_fragmentation_ratio:14.20\r\nloading:0\r\n\r\ndb0:keys=2,expires=0\r\n";
    let expected = json!({
        "redis_version": "7.0.15", "redis_git_sha1": "00000000", "run_id": "12e4",
        "mem_fragmentation_ratio": 14.2, "loading": 0, "db0": { "keys": 2, "expires": 0 },
    });
    assert_eq!(Value::from(parse_info(text)), expected);
}
