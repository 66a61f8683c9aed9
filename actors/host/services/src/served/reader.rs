//! Reads the requests and the errors in a service's logs. Everything here blocks.

use super::formats::Format;
use super::logs::Tail;
use super::{errors, line};
use hale_monitor::Request;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The most lines of one log that a poll searches for errors, and the most errors that it passes on.
const MAX_SEARCHED_LINES: usize = 500;
const MAX_ERRORS: usize = 32;
const MAX_SAMPLED_LINES: usize = 32;
/// The requests of Hale that a buffered log may still owe.
const MAX_UNLOGGED_PROBES: usize = 4;

/// The totals of a service's access logs, from which rates follow.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rates {
    /// The requests.
    pub requests: f64,
    /// Those with a status from 500.
    pub failures: f64,
    /// The sum of the durations that are logged.
    pub seconds: f64,
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    pub(super) logs: BTreeMap<PathBuf, Tail>,
    pub(super) formats: Vec<Format>,
    pub(super) rates: Rates,
    /// The routes that Hale's probes and checks request.
    pub(super) own_routes: Vec<u32>,
    /// Whether the logs name the user agent, which tells those from clients.
    names_probes: bool,
    /// Otherwise, how many of them have yet to appear.
    unlogged_probes: usize,
}

/// What the logs have gained since the last poll.
#[derive(Debug, Default)]
pub(super) struct News {
    /// The requests that a log already held when it was found.
    pub(super) past: Vec<Request>,
    pub(super) requests: Vec<Request>,
    pub(super) errors: Vec<String>,
    /// The first of the lines that are no requests.
    pub(super) sample: Vec<String>,
}

impl Reader {
    /// Reads the files, and takes the service's `lines` in shared logs. Hale has sent it `probes` requests.
    pub(super) fn read(&mut self, lines: &str, probes: usize, is_worker: bool) -> News {
        let mut news = News::default();
        self.unlogged_probes = self.unlogged_probes.min(MAX_UNLOGGED_PROBES) + probes;
        self.take(lines, 1.0, is_worker, &mut news);

        let mut logs = std::mem::take(&mut self.logs);
        for (path, tail) in &mut logs {
            let is_past = tail.is_new();
            let (text, weight) = tail.read(path).unwrap_or_default();
            let has_requests = if is_past {
                let before = news.past.len();
                news.past.extend(
                    text.lines()
                        .filter_map(|text| line::parse(text, &self.formats)),
                );
                news.past.len() > before
            } else {
                self.take(&text, weight, is_worker, &mut news)
            };
            tail.note(&text, has_requests);
        }
        self.logs = logs;
        news
    }

    /// Takes new lines, each of which stands for `weight` of them. Returns whether any is a request.
    fn take(&mut self, text: &str, weight: f64, is_worker: bool, news: &mut News) -> bool {
        self.names_probes = self.names_probes || line::is_own(text);
        let mut has_requests = false;
        let mut searched = 0;
        for text in text.lines() {
            if let Some(request) = line::parse(text, &self.formats) {
                has_requests = true;
                self.count(request, weight, news);
            } else if searched < MAX_SEARCHED_LINES
                && news.errors.len() < MAX_ERRORS
                && !line::is_own(text)
            {
                searched += 1;
                let text = line::without_colours(text);
                news.errors
                    .extend(errors::select(&text, is_worker).map(str::to_owned));
                if news.sample.len() < MAX_SAMPLED_LINES {
                    news.sample.push(text.to_string());
                }
            }
        }
        has_requests
    }

    fn count(&mut self, request: Request, weight: f64, news: &mut News) {
        self.rates.requests += weight;
        self.rates.failures += if request.status >= 500 { weight } else { 0.0 };
        self.rates.seconds += weight * f64::from(request.seconds.unwrap_or_default());

        let is_own = !self.names_probes
            && self.unlogged_probes > 0
            && self.own_routes.contains(&request.route);
        match is_own {
            true => self.unlogged_probes -= 1,
            false => news.requests.push(request),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_no_client_even_if_the_log_has_no_user_agent() {
        let mut reader = Reader {
            own_routes: vec![line::route("GET", "/")],
            ..Reader::default()
        };
        let lines = "::1 \"GET /cart HTTP/1.1\" 200 5\n::1 \"GET / HTTP/1.1\" 200 5\n";
        let counts = [1, 0].map(|probes| reader.read(lines, probes, false).requests.len());
        assert_eq!(counts, [1, 2]);
    }
}
