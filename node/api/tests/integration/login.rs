//! The limit on failed logins, and the binding of a login to its browser.

use crate::client::{TOKEN, node};

#[tokio::test]
async fn guessing_is_limited_without_locking_out_users() {
    let node = node().await;
    let mut statuses = vec![];
    for n in 0..12 {
        statuses.push(
            node.request("GET", "/v1/status", Some(&format!("guess-{n}")), "")
                .await
                .status,
        );
    }
    assert_eq!(statuses, [[401; 10].as_slice(), &[429; 2]].concat());
    let login = node.request("POST", "/v1/login/device", None, "{}").await;
    assert!(
        login.status == 429 && login.head.contains("retry-after: 60"),
        "{login:?}"
    );
    assert_eq!(
        node.request("GET", "/v1/status", Some(TOKEN), "")
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn a_callback_needs_the_cookie_of_its_own_login() {
    let node = node().await;
    let start = async || {
        let head = node.request("GET", "/auth/login", None, "").await.head;
        let after = |mark: &str| head.split_once(mark).unwrap().1[..64].to_owned();
        assert!(head.contains("httponly; samesite=lax"), "{head}");
        (after("hale_login="), after("state="))
    };
    let ((cookie, state), (other_cookie, _)) = (start().await, start().await);
    let callback = async |cookie: &str, query: &str| {
        let head =
            format!("host: localhost\r\nconnection: close\r\ncookie: a=b; hale_login={cookie}");
        node.raw(
            format!("GET /auth/callback?state={state}&iss=x&{query} HTTP/1.1\r\n{head}\r\n\r\n")
                .as_bytes(),
        )
        .await
    };
    assert_eq!(callback(&other_cookie, "code=c").await.status, 401);
    assert_eq!(callback("", "code=c").await.status, 401);
    assert!(
        callback(&cookie, "error=access_denied")
            .await
            .text()
            .contains("access_denied")
    );
    let done = callback(&cookie, &format!("code={}", "c".repeat(2000))).await;
    assert!(
        done.status == 303 && done.head.contains("location: /ui/login?code="),
        "{done:?}"
    );
}
