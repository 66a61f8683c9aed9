"""A private copy of search that exports its telemetry under the same service name."""

import json
import os
import time
import urllib.request

resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "search"}}]}


def post(kind, body):
    request = urllib.request.Request(
        "http://127.0.0.1:4318/v1/" + kind,
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
    )
    try:
        urllib.request.urlopen(request, timeout=2).close()
    except OSError:
        pass


size = 5e7
while True:
    now = str(time.time_ns())
    if os.path.exists("/tmp/grow"):
        size += 4e8
        record = {
            "timeUnixNano": now,
            "severityNumber": 17,
            "body": {"stringValue": "memory leak: resident memory of search grows above its limit"},
        }
        post(
            "logs",
            {"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [record]}]}]},
        )
    metric = {
        "name": "namedprocess_namegroup_memory_bytes",
        "gauge": {"dataPoints": [{"timeUnixNano": now, "asDouble": size}]},
    }
    post(
        "metrics",
        {"resourceMetrics": [{"resource": resource, "scopeMetrics": [{"metrics": [metric]}]}]},
    )
    time.sleep(0.5)
