//! Reads this host's baselines and excludes periods from them.

use super::{NodeState, timed_out, views};
use crate::pipeline::CALL_TIMEOUT;
use crate::pipeline::cache::reading_of;
use crate::support::now;
use hale_api::{BaselineQuery, ExcludeRequest, Excluded, Problem, SeriesView};
use hale_model::{Reading, SeriesKey};
use std::time::Duration;

impl NodeState {
    pub(crate) async fn baselines(&self, query: BaselineQuery) -> Result<Vec<Reading>, Problem> {
        let all = hale_baseline::SeriesFilter::default();
        let views = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Baselines(all, reply)
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
        let mut readings: Vec<Reading> = views
            .iter()
            .filter(|v| query.wants(&v.series.to_string()))
            .filter_map(reading_of)
            .collect();
        readings.sort_by(|a, b| a.series.cmp(&b.series));
        readings.truncate(query.limit);
        Ok(readings)
    }

    pub(crate) async fn series(&self, series: SeriesKey) -> Result<SeriesView, Problem> {
        let key = Box::new(series.clone());
        let detail = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Detail(key, reply)
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
        detail
            .and_then(|d| views::series_of(self.host.clone(), &d))
            .ok_or_else(|| Problem::not_found("series", series, "hale metrics"))
    }

    pub(crate) async fn exclude(&self, request: ExcludeRequest) -> Result<Excluded, Problem> {
        let (from, until) = (request.from, request.until);
        if from > now() || until > now().plus(Duration::from_secs(86_400)) {
            return Err(Problem::invalid(
                "cannot exclude the period: it must have started and must end within a day",
                "exclude it once it starts, and extend a longer period each day",
            ));
        }
        let filter = hale_baseline::SeriesFilter {
            series: request.series,
            service: request.service,
        };
        let what = format!("{filter:?}");
        if request.forget {
            let forget = |reply| hale_baseline::actor::Message::Forget(filter.clone(), reply);
            let forgotten = self.slots.baseline.call(CALL_TIMEOUT, forget).await;
            let series = forgotten.ok_or_else(|| timed_out("baseline actor"))?;
            tracing::info!(by = request.by, what, series, "reset baselines");
        }
        let count = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, |reply| {
                hale_baseline::actor::Message::Exclude {
                    filter,
                    from,
                    until,
                    reply: Some(reply),
                }
            })
            .await
            .ok_or_else(|| timed_out("baseline actor"))?;
        tracing::info!(
            by = request.by, reason = request.reason, %from, %until, what, series = count,
            "excluded a period from baselines"
        );
        Ok(Excluded {
            series: count as u64,
        })
    }
}
