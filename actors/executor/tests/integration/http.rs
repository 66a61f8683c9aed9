//! HTTP checks against a small server.

use crate::support::*;
use hale_executor::actions::Level;
use hale_executor::{ActionResult, ExecutorConfig};
use hale_model::StepStatus;
use hale_playbooks::language::Action;
use hale_playbooks::steps::http_check::HttpStep;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

async fn listen() -> TcpListener {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

/// Starts a server whose response depends on the request path, and returns its port.
async fn server() -> u16 {
    let listener = listen().await;
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = vec![0; 4096];
                let n = stream.read(&mut request).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..n]).into_owned();
                let path = request.split(' ').nth(1).unwrap_or_default().to_owned();
                let response = match path.as_str() {
                    "/fine" => "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nall fine".into(),
                    "/away" => {
                        "HTTP/1.1 302 Found\r\nLocation: /fine\r\nContent-Length: 0\r\n\r\n".into()
                    }
                    "/flood" => {
                        let body = "x".repeat(1 << 20);
                        format!(
                            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                            body.len()
                        )
                    }
                    _ => "HTTP/1.1 503 No\r\nContent-Length: 4\r\n\r\nbusy".to_owned(),
                };
                let _ = stream.write_all(response.as_bytes()).await;
            });
        }
    });
    port
}

fn check(url: &str, expect_body: Option<&str>) -> Action {
    Action::HttpCheck(HttpStep {
        url: text(url),
        method: "GET".into(),
        expect_status: vec![200],
        expect_body: expect_body.map(Into::into),
    })
}

async fn get(url: &str, body: Option<&str>) -> ActionResult {
    act(&tools(ExecutorConfig::default()), check(url, body)).await
}

#[tokio::test]
async fn status_and_body_determine_the_result() {
    let url = format!("http://127.0.0.1:{}", server().await);
    assert_eq!(
        get(&format!("{url}/fine"), Some("fine")).await.status,
        StepStatus::Success
    );
    let r = get(&format!("{url}/fine"), Some("perfect")).await;
    assert_failed(&r, "without `perfect`");
    let r = get(&format!("{url}/down"), None).await;
    assert_failed(&r, "503");
    assert_eq!(r.result["status"], 503);
}

#[tokio::test]
async fn redirects_are_not_followed() {
    let url = format!("http://127.0.0.1:{}/away", server().await);
    assert_eq!(number(&get(&url, None).await, "status"), 302);
}

#[tokio::test]
async fn a_large_body_is_truncated() {
    let r = get(&format!("http://127.0.0.1:{}/flood", server().await), None).await;
    assert_eq!(r.status, StepStatus::Success);
    assert_eq!(r.result["body"].as_str().unwrap().len(), 64 << 10);
}

#[tokio::test]
async fn an_invalid_url_or_a_refused_connection_is_a_clear_error() {
    let free = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    let _ = server().await;
    let r = get(&format!("http://127.0.0.1:{free}/"), None).await;
    assert!(
        r.message.contains("failed: ") && r.message.contains("refused"),
        "{}",
        r.message
    );
    for bad in ["file:///etc/passwd", "nonsense", "ftp://x/"] {
        assert_eq!(get(bad, None).await.status, StepStatus::Failed, "{bad}");
    }
}

#[tokio::test]
async fn a_hanging_request_can_be_stopped() {
    let listener = listen().await;
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let tools = tools(ExecutorConfig::default());
    let (stopper, stop) = stop();
    let context = context();
    let work = tools.perform(&context, perform(check(&url, None), env()), stop);
    let end = async {
        let connection = listener.accept().await.unwrap();
        stopper.send(Level::Gently).unwrap();
        connection
    };
    let (r, _connection) = tokio::join!(work, end);
    assert_eq!(r.status, StepStatus::Interrupted);
}
