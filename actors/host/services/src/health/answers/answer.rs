//! What a probe keeps of an answer, and how it compares with the usual one. No I/O.
//!
//! A deploy may change a page, a banner or a certificate, so only these traits are kept.

use super::protocols::wrong;
use crate::health::{Failure, FailureKind};
use hale_monitor::Source;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Answer {
    /// The HTTP status after the redirects, which is below 500.
    pub(super) status: Option<u16>,
    /// Whether the page has no content.
    pub(super) is_empty: bool,
    /// The other server to which it redirects.
    pub(super) leads_to: Option<String>,
    /// Whether it accepts the sender of a mail.
    pub(super) takes_sender: bool,
    /// Its certificates, if it uses or offers TLS.
    pub(super) chain: Option<Chain>,
    /// Whether the probe loads the server or leaves an error in its log, so that it needs a reason.
    pub(super) is_costly: bool,
    /// Whether a connection must begin with the header of the PROXY protocol.
    pub(super) needs_proxy_header: bool,
    /// Whether `leads_to` is new and does not resolve.
    #[serde(skip)]
    pub(super) is_dead_end: bool,
    /// Whether it runs but does not admit the probe, such as for lack of a client certificate.
    #[serde(skip)]
    pub(super) is_locked: bool,
    /// Whether it complains that the request was not encrypted.
    #[serde(skip)]
    pub(super) wants_tls: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Chain {
    /// The digest of all certificates.
    pub(super) id: String,
    /// The digest of the issuer's name.
    pub(super) issuer: String,
    /// Whether it leads to one of the system's authorities.
    pub(super) is_trusted: bool,
    pub(super) is_expired: bool,
    pub(super) has_intermediate: bool,
    /// Whether it is valid for the name that was asked for.
    pub(super) covers_name: bool,
}

impl Answer {
    /// Returns whether it asks for a login or for fewer requests. Further ones could lock out the
    /// host's own clients.
    pub(super) fn turns_away(&self) -> bool {
        self.is_locked || matches!(self.status, Some(401 | 407 | 429))
    }

    /// Returns its status if that blames the request.
    pub(super) fn client_error(&self) -> Option<u16> {
        self.status.filter(|status| *status >= 400)
    }

    /// Returns how it is worse than the usual answer. If `is_site`, the front page must exist.
    pub(super) fn compare(&self, usual: &Self, is_site: bool) -> Option<(Source, Failure)> {
        let chains = self.chain.as_ref().zip(usual.chain.as_ref());
        if let Some(found) = chains.and_then(|(chain, usual)| chain.compare(usual)) {
            return Some(found);
        }

        let is_web = self.status.is_some();
        let new_error = self
            .client_error()
            .filter(|_| usual.client_error().is_none());
        let lost_name =
            chains.is_some_and(|(chain, usual)| usual.covers_name && !chain.covers_name);
        let is_blank = self.is_empty && !usual.is_empty;

        Some(
            if !is_web && usual.chain.is_some() && self.chain.is_none() {
                (Source::SuspectAnswer, wrong("it no longer offers STARTTLS"))
            } else if let Some(name) = self.leads_to.as_ref().filter(|_| self.is_dead_end) {
                let message = format!("it redirects to {name}, which does not resolve");
                (Source::SuspectAnswer, wrong(message))
            } else if let Some(status) = new_error {
                let message = format!("it answers with HTTP status {status}");
                let failure = Failure {
                    status: Some(status),
                    ..Failure::new(FailureKind::HttpStatus, message)
                };

                // Only a site's front page must exist.
                match is_site {
                    true => (Source::SuspectAnswer, failure),
                    false => (Source::ChangedAnswer, failure),
                }
            } else if lost_name {
                let message = "its certificate is no longer valid for its name";
                (Source::ChangedAnswer, wrong(message))
            } else if is_blank {
                (Source::ChangedAnswer, wrong("its front page is blank"))
            } else {
                return None;
            },
        )
    }
}

impl Chain {
    fn compare(&self, usual: &Self) -> Option<(Source, Failure)> {
        let lost_intermediate =
            self.issuer == usual.issuer && usual.has_intermediate && !self.has_intermediate;

        Some(if self.is_expired && !usual.is_expired {
            // The clients of a self-signed certificate may never have checked it.
            let source = match usual.is_trusted || usual.has_intermediate {
                true => Source::Probe,
                false => Source::SuspectAnswer,
            };
            let message = "its certificate has expired";
            (
                source,
                Failure::new(FailureKind::CertificateExpired, message),
            )
        } else if self.is_trusted {
            return None;
        } else if lost_intermediate {
            let message = "its certificate chain lacks the intermediate certificate";
            (Source::Probe, wrong(message))
        } else if usual.is_trusted {
            let message = "its certificate chain no longer leads to a trusted authority";
            (Source::SuspectAnswer, wrong(message))
        } else {
            return None;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Source::{ChangedAnswer as Deviation, Probe as Fault, SuspectAnswer as Suspect};

    fn usual() -> Answer {
        let chain = Chain {
            id: "first".into(),
            issuer: "authority".into(),
            is_trusted: true,
            is_expired: false,
            has_intermediate: true,
            covers_name: true,
        };
        Answer {
            status: Some(200),
            chain: Some(chain),
            ..Answer::default()
        }
    }

    fn after(is_site: bool, change: fn(&mut Answer)) -> Option<Source> {
        let mut answer = usual();
        change(&mut answer);
        answer.compare(&usual(), is_site).map(|found| found.0)
    }

    fn with_chain(change: fn(&mut Chain)) -> Option<Source> {
        let mut answer = usual();
        change(answer.chain.as_mut().unwrap());
        answer.compare(&usual(), false).map(|found| found.0)
    }

    #[test]
    fn a_redirect_matters_only_if_it_leads_nowhere() {
        assert_eq!(after(true, |a| a.status = Some(302)), None);
        assert_eq!(after(true, |a| a.leads_to = Some("sso".into())), None);
        let dead = |a: &mut Answer| (a.leads_to, a.is_dead_end) = (Some("old".into()), true);
        assert_eq!(after(false, dead), Some(Suspect));
    }

    #[test]
    fn a_missing_or_blank_front_page_is_an_outage_only_for_a_site() {
        assert_eq!(after(true, |a| a.status = Some(404)), Some(Suspect));
        assert_eq!(after(false, |a| a.status = Some(404)), Some(Deviation));
        assert_eq!(after(false, |a| a.is_empty = true), Some(Deviation));
    }

    #[test]
    fn a_new_certificate_must_be_as_good_as_the_old_one() {
        assert_eq!(with_chain(|c| c.issuer = "another".into()), None);
        assert_eq!(with_chain(|c| c.has_intermediate = false), None);
        assert_eq!(with_chain(|c| c.is_expired = true), Some(Fault));
        assert_eq!(with_chain(|c| c.is_trusted = false), Some(Suspect));
        let incomplete = |c: &mut Chain| (c.is_trusted, c.has_intermediate) = (false, false);
        assert_eq!(with_chain(incomplete), Some(Fault));
    }

    #[test]
    fn a_certificate_that_was_never_valid_does_not_fail() {
        let mut answer = usual();
        let chain = answer.chain.as_mut().unwrap();
        (chain.is_expired, chain.is_trusted) = (true, false);
        assert_eq!(answer.compare(&answer, true), None);
    }
}
