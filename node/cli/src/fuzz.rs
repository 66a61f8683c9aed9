//! Fuzz targets for the parsers of replay files and backtest histories.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::offline::backtest;
use crate::offline::replay;
use hale_decision::replay as decisions;
use hale_hostile::Parser;
use std::sync::LazyLock;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[
    Parser {
        name: "replayed_series",
        seeds: || {
            vec![
                b"timestamp,value\n2014-02-14 14:30:00,1.5\n2014-02-14T14:35:00Z,2\n1392388800,nan\n"
                    .to_vec(),
                b"Time,host,v\n2026-10-25 02:30,a,1\n2026-10-25 02:00,a,2\n".to_vec(),
                b"Zeit;Gr\xf6\xdfe\r\n29.03.2026 01:59;\"1.234,5 MB\"\r\n29.03.2026 03:00;2 GB\r\n".to_vec(),
                "\u{feff}time\tv\n1392388800\t1\n".encode_utf16().flat_map(u16::to_le_bytes).collect(),
            ]
        },
        feed: replay::fuzzed,
    },
    Parser {
        name: "backtest_history",
        seeds: || {
            vec![
                br#"{"resourceMetrics":[{"resource":{"attributes":[{"key":"host.name","value":{"stringValue":"db-01"}}]},"scopeMetrics":[{"metrics":[{"name":"m","sum":{"isMonotonic":true,"aggregationTemporality":2,"dataPoints":[{"timeUnixNano":"1770000000000000000","asInt":"7"},{"timeUnixNano":"1770000030000000000","asDouble":"NaN"}]}}]}]}]}"#.to_vec(),
                br#"{"status":"success","data":{"resultType":"matrix","result":[{"metric":{"__name__":"up","instance":"db-01:9100","job":"node"},"values":[[1770000000,"0.5"],[1770000030.5,"NaN"]]}]}}"#.to_vec(),
                br#"{"status":"error","error":"bad_data"}"#.to_vec(),
            ]
        },
        feed: backtest::fuzzed,
    },
    Parser {
        name: "replayed_incidents",
        seeds: || {
            vec![
                br#"{"query_id":"q1","label":"x","tags":{"service":"redis"},"metric":"redis_up","anomaly":{"direction":"below","severity":"critical","value":0},"logs":["a"],"text":"Redis down"}"#.to_vec(),
                br#"{"playbook":"redis_restart","services":["redis"],"metrics":["redis_*"],"risk":"low","description":"Restarts Redis."}"#.to_vec(),
            ]
        },
        feed: incidents,
    },
];

fn incidents(bytes: &[u8]) {
    static REPLAY: LazyLock<decisions::Replay> = LazyLock::new(|| {
        let entry = r#"{"playbook":"a","services":["x"],"metrics":["y*"],"description":"d"}"#;
        decisions::Replay::new(decisions::catalogue(entry).unwrap()).unwrap()
    });
    let text = String::from_utf8_lossy(bytes);
    let _ = decisions::catalogue(&text);
    for incident in decisions::incidents(&text).unwrap_or_default() {
        let ranking = REPLAY.decide(&incident);
        assert!(ranking.ranked.iter().all(|(_, c)| (0.0..=1.0).contains(c)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn the_replay_parsers_survive_arbitrary_input() {
        hold_for(&PARSERS[0], 256);
        hold_for(&PARSERS[2], 48);
    }

    #[test]
    fn the_backtest_parsers_survive_arbitrary_input() {
        hold_for(&PARSERS[1], 512);
    }
}
