"""A task on an engine continues the trace of its client."""

from backend_engines import SECONDS
from kit.traces import Receiver

from isthmus import hooks, otel


def test_a_task_is_a_child_of_the_request(client, cluster, engine, tmp_path):
    def export_to(endpoint):
        from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
        from opentelemetry.sdk.trace import TracerProvider
        from opentelemetry.sdk.trace.export import SimpleSpanProcessor

        from isthmus_bridge import otel
        from isthmus_bridge.tasks import hooks

        provider = TracerProvider()
        provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter(endpoint)))
        hooks.add(otel.TracingHook(provider))

    with Receiver(tmp_path) as receiver, receiver.request() as spans:
        endpoint = receiver.environment["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"]
        hooks.add(otel.TracingHook())
        try:
            with cluster.client(initializer=export_to, initargs=(endpoint,)) as own:
                future = own.options(backend=engine.name).submit(pow, 2, 3)
                assert (future.result(SECONDS), future.outcome.backend) == (8, engine.name)
        finally:
            hooks.remove(otel.TracingHook)
        assert [(span.name, span.attributes["isthmus.task"]) for span in spans(1)] == [
            ("pow", future.task_id)
        ]
    assert client.submit(abs, -1).result(SECONDS) == 1
