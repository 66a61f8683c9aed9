//! Feeds arbitrary bytes to the Prometheus text decoder.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::{Format, Ownership, Target};
use crate::metrics::Limits;
use hale_hostile::Parser;
use hale_model::{Sample, SeriesKey, Timestamp};

pub(crate) const LIMITS: Limits = Limits {
    series: 64,
    metric_series: 16,
};

pub(crate) const TEXT: Parser = Parser {
    name: "prometheus_text",
    seeds: || {
        let page = "# TYPE h histogram\nh_bucket{le=\"+Inf\",a=\"\\n\"} 2 17 # {t=\"1\"} 1\nh_sum 1e3\n\
                    # TYPE s summary\ns{quantile=\"0.5\"} NaN\n{\"health.up\",job=\"j\"} 0\n# EOF\n";
        vec![page.into()]
    },
    feed: |body| {
        let config = serde_json::from_str(r#"{"url": "http://a/"}"#).unwrap();
        let mut target = Target::new(&config, LIMITS, ownership());
        for (seconds, format) in [(1, Format::Text), (2, Format::OpenMetrics)] {
            let at = Timestamp::from_secs(seconds);
            let _ = target.read(body, format, at);
            check(&target.flush(at).0);
        }
    },
};

pub(crate) fn check(samples: &[Sample]) {
    assert!(samples.len() <= LIMITS.series * 5 / 4);
    for Sample { series, value, .. } in samples {
        assert!(value.is_finite() && series.is_within_limits(), "{series}");
        assert!(!SeriesKey::is_built_in(&series.metric), "{series}");
        assert_eq!(SeriesKey::parse(&series.to_string()).as_ref(), Some(series));
    }
}

pub(crate) fn ownership() -> Ownership {
    Ownership(vec!["db-1".parse().unwrap()])
}
