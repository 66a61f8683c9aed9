//! Properties of the code that reads the greetings and replies of servers.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::dialog::Dialog;
use super::{Address, Exchange, Protocol, Question, ftp, identify, imap, pop3, smtp, ssh};
use crate::health::answers::names;
use futures_util::FutureExt;
use std::io::Cursor;

/// Checks that each dialog ends, whatever the server says, and that its failure is one line.
pub(crate) fn feed(bytes: &[u8]) {
    let exchange = Exchange {
        address: Address::Unix("/".into()),
        question: Question::new(Protocol::Smtp, true),
        usual: None,
        context: Default::default(),
    };
    let dialog = || {
        let stream = tokio::io::join(Cursor::new(bytes.to_vec()), tokio::io::sink());
        Dialog::new(Box::new(stream))
    };

    for result in [
        smtp::run(&mut dialog(), &exchange).now_or_never(),
        imap::run(&mut dialog(), &exchange).now_or_never(),
        pop3::run(&mut dialog(), &exchange).now_or_never(),
        ftp::run(&mut dialog(), &exchange).now_or_never(),
        ssh::run(&mut dialog()).now_or_never(),
    ] {
        assert!(!result.unwrap().is_err_and(|why| why.message.contains('\n')));
    }

    assert!(identify::of_greeting(bytes).is_none() || bytes.len() >= 3);
    for name in names::parse(&String::from_utf8_lossy(bytes)) {
        assert!(!name.contains(|c: char| !c.is_ascii_graphic() || "/:@".contains(c)));
    }
}
