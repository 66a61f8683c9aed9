//! Reads a file of OTLP/JSON metrics, with one export request per line or one in the whole file.

use super::Recorded;
use crate::offline::recorded::{RecordedError, io_error};
use hale_telemetry::sources::otlp::History;
use serde::de::IgnoredAny;
use std::fs;
use std::path::Path;

pub(super) fn read(path: &Path) -> Result<Vec<Recorded>, RecordedError> {
    let contents = fs::read_to_string(path).map_err(io_error(path))?;
    parse(path, &contents)
}

pub(super) fn parse(path: &Path, contents: &str) -> Result<Vec<Recorded>, RecordedError> {
    let parse_error = |line: usize, e: &serde_json::Error| RecordedError::Row {
        path: path.to_owned(),
        line: line.max(1),
        why: format!(
            "expected an OTLP/JSON ExportMetricsServiceRequest, {{\"resourceMetrics\": […]}}: {e}"
        ),
    };
    let mut history = History::default();
    let lines = (1..).zip(contents.lines());
    let mut lines = lines.filter(|(_, line)| !line.trim().is_empty()).peekable();
    let is_json = |(_, line): &(usize, &str)| serde_json::from_str::<IgnoredAny>(line).is_ok();
    if lines.peek().is_some_and(is_json) {
        for (number, line) in lines {
            let added = history.add(line.as_bytes());
            added.map_err(|e| parse_error(number, &e))?;
        }
    } else {
        let added = history.add(contents.as_bytes());
        added.map_err(|e| parse_error(e.line(), &e))?;
    }
    let recorded = history.finish().into_iter().map(|series| Recorded {
        host: series.host,
        sample: series.sample,
        zone: None,
        rows: series.rows,
    });
    Ok(recorded.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::SeriesKind;

    const REQUEST: &str = r#"{"resourceMetrics":[{"resource":{"attributes":[
        {"key":"host.name","value":{"stringValue":"db-01"}},{"key":"service.name","value":{"stringValue":"shop"}}]},
        "scopeMetrics":[{"metrics":[
        {"name":"http.server.requests","sum":{"isMonotonic":true,"aggregationTemporality":2,"dataPoints":[
          {"timeUnixNano":"1770000000000000000","asInt":"7","attributes":[{"key":"code","value":{"intValue":"200"}}]},
          {"timeUnixNano":"1770000030000000000","asInt":"9","attributes":[{"key":"code","value":{"intValue":"200"}}]}]}},
        {"name":"process.memory","gauge":{"dataPoints":[{"timeUnixNano":"1770000000000000000","asDouble":1.5},{"timeUnixNano":"1770000001000000000","asDouble":"NaN"}]}},
        {"name":"latency","histogram":{"dataPoints":[{"count":"3"}]}}]}]}]}"#;

    #[test]
    fn sums_are_counters_and_gauges_are_values() {
        let dir = tempfile::tempdir().unwrap();
        let one = dir.path().join("one.json");
        fs::write(&one, REQUEST).unwrap();
        let lines = dir.path().join("lines.jsonl");
        let line = REQUEST.replace('\n', " ");
        fs::write(&lines, format!("{line}\n\n{line}\n")).unwrap();
        for file in [one, lines] {
            let all = read(&file).unwrap();
            let summary: Vec<_> = all
                .iter()
                .map(|r| (r.sample.series.to_string(), r.sample.kind, r.rows.len()))
                .collect();
            assert_eq!(
                summary,
                [
                    (
                        "http.server.requests{code=\"200\",service.name=\"shop\"}".into(),
                        SeriesKind::Counter,
                        2
                    ),
                    (
                        "process.memory{service.name=\"shop\"}".into(),
                        SeriesKind::Gauge,
                        2
                    ),
                ]
            );
            assert_eq!(all[0].host, "db-01");
            assert_eq!(all[0].sample.service, Some("shop".parse().unwrap()));
        }
    }

    #[test]
    fn an_invalid_request_is_reported_with_its_line() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("bad.jsonl");
        fs::write(&file, "{}\n{\"resourceMetrics\": 3}\n").unwrap();
        let error = read(&file).unwrap_err().to_string();
        assert!(error.contains("line 2"), "{error}");
    }
}
