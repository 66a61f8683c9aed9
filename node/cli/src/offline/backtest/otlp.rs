//! Reads a file of OTLP/JSON metrics, with one export request per line or one in the whole file.

use super::Recorded;
use crate::offline::recorded::{MAX_FILE_BYTES, RecordedError, io_error};
use hale_telemetry::sources::otlp::History;
use serde::de::IgnoredAny;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

pub(super) fn read(path: &Path) -> Result<Vec<Recorded>, RecordedError> {
    let file = fs::File::open(path).map_err(io_error(path))?;
    parse(path, BufReader::new(file))
}

/// Holds one request in memory at a time.
pub(super) fn parse(path: &Path, mut input: impl BufRead) -> Result<Vec<Recorded>, RecordedError> {
    let parse_error = |line: usize, e: &serde_json::Error| RecordedError::Row {
        path: path.to_owned(),
        line,
        why: format!(
            "expected an OTLP/JSON ExportMetricsServiceRequest, {{\"resourceMetrics\": […]}}: {e}"
        ),
    };
    let (mut history, mut request) = (History::default(), Vec::new());
    let mut has_lines = false;
    for line in 1.. {
        request.clear();
        let mut limited = Read::take(&mut input, MAX_FILE_BYTES + 1);
        let read = limited.read_until(b'\n', &mut request);
        if read.map_err(io_error(path))? == 0 {
            break;
        }
        if request.starts_with(BYTE_ORDER_MARK) {
            request.drain(..BYTE_ORDER_MARK.len());
        }
        if request.trim_ascii().is_empty() {
            continue;
        }
        // If the first line is not a JSON document, the whole file is one.
        has_lines = has_lines || serde_json::from_slice::<IgnoredAny>(&request).is_ok();
        if !has_lines {
            limited.read_to_end(&mut request).map_err(io_error(path))?;
        }
        if limited.limit() == 0 {
            let path = path.to_owned();
            let why = "the request is larger than 256 MiB; write one request per line".into();
            return Err(RecordedError::Row { path, line, why });
        }
        let added = history.add(request.trim_ascii_end());
        added.map_err(|e| parse_error(line + e.line().saturating_sub(1), &e))?;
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
        fs::write(&lines, format!("\u{feff}{line}\r\n\n{line}")).unwrap();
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
