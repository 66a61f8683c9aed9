"""Sends telemetry for otlp.rs with the OpenTelemetry SDK, or one raw gRPC call."""

import sys
import time
from importlib import import_module
from pathlib import Path

import grpc
from opentelemetry.logs import SeverityNumber
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
    ExportMetricsServiceResponse,
)
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation, View
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import SpanKind


def sdk(protocol):
    """Exports all three signals until it is killed. OTEL_* variables configure it."""

    def exporter(module, name):
        package = f"opentelemetry.exporter.otlp.proto.{protocol}.{module}"
        return getattr(import_module(package), name)()

    reader = PeriodicExportingMetricReader(exporter("metric_exporter", "OTLPMetricExporter"), 1e9)
    view = View(instrument_name="size", aggregation=ExponentialBucketHistogramAggregation())
    meters = MeterProvider([reader], views=[view])
    meter = meters.get_meter("test")
    orders, queue = meter.create_counter("orders"), meter.create_gauge("queue")
    latency, size = meter.create_histogram("latency"), meter.create_histogram("size")
    tracers = TracerProvider()
    tracers.add_span_processor(BatchSpanProcessor(exporter("trace_exporter", "OTLPSpanExporter")))
    loggers = LoggerProvider()
    log_exporter = exporter("log_exporter", "OTLPLogExporter")
    loggers.add_log_record_processor(BatchLogRecordProcessor(log_exporter))
    loggers.get_logger("test").emit(body="order 7 is lost", severity_number=SeverityNumber.ERROR)
    while True:
        orders.add(3, {"code": 200})
        queue.set(42)
        latency.record(30)
        size.record(1000)
        tracers.get_tracer("test").start_span("GET /cart", kind=SpanKind.SERVER).end()
        for provider in (meters, tracers, loggers):
            provider.force_flush()
        time.sleep(0.2)


def call(address, token, path):
    """Exports a file's bytes as metrics, with gzip. Prints the code and the rejected points."""
    method = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
    options = [("grpc.enable_http_proxy", 0)]
    channel = grpc.insecure_channel(address, options, grpc.Compression.Gzip)
    export = channel.unary_unary(method, None, ExportMetricsServiceResponse.FromString)
    try:
        metadata = [("authorization", f"Bearer {token}")]
        response = export(Path(path).read_bytes(), timeout=20, metadata=metadata)
        print("OK", response.partial_success.rejected_data_points)
    except grpc.RpcError as error:
        print(error.code().name)


if __name__ == "__main__":
    {"sdk": sdk, "call": call}[sys.argv[1]](*sys.argv[2:])
