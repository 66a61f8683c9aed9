//! Reads this host's baselines and excludes periods from them.

use super::{NodeState, views};
use hale_api::{BaselineQuery, ExcludeRequest, Excluded, Problem, Reply, SeriesView};
use hale_baseline::actor::Message;
use hale_model::{Reading, SeriesKey};
use hale_pipeline::cache::reading_of;
use hale_support::now;
use std::time::Duration;

impl NodeState {
    pub(crate) async fn baselines(&self, query: BaselineQuery) -> Reply<Vec<Reading>> {
        let all = hale_baseline::SeriesFilter::default();
        let message = |reply| Message::Baselines(all, reply);
        let views = self.call_baseline(message).await?;
        let mut readings: Vec<Reading> = views
            .iter()
            .filter(|v| query.wants(&v.series.to_string()))
            .filter_map(reading_of)
            .collect();
        readings.sort_by(|a, b| a.series.cmp(&b.series));
        readings.truncate(query.limit);
        Ok(readings)
    }

    pub(crate) async fn series(&self, series: SeriesKey) -> Reply<SeriesView> {
        let key = Box::new(series.clone());
        let message = |reply| Message::Detail(key, reply);
        let detail = self.call_baseline(message).await?;
        detail
            .and_then(|d| views::series_of(self.host.clone(), &d))
            .ok_or_else(|| Problem::not_found("series", series, "hale metrics"))
    }

    pub(crate) async fn exclude(&self, request: ExcludeRequest) -> Reply<Excluded> {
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
            let forget = |reply| Message::Forget(filter.clone(), reply);
            let series = self.call_baseline(forget).await?;
            tracing::info!(by = request.by, what, series, "reset baselines");
        }
        let message = |reply| Message::Exclude {
            filter,
            from,
            until,
            reply: Some(reply),
        };
        let count = self.call_baseline(message).await?;
        tracing::info!(
            by = request.by, reason = request.reason, %from, %until, what, series = count,
            "excluded a period from baselines"
        );
        Ok(Excluded {
            series: count as u64,
        })
    }
}
