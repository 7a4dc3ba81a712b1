"""A receiver of OTLP on loopback, and the spans that it has got."""

from __future__ import annotations

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.sdk.trace import TracerProvider

from kit.cluster import eventually


class Span(NamedTuple):
    name: str
    trace: str
    id: str
    parent: str
    failed: bool
    attributes: dict


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = ExportTraceServiceRequest.FromString(self.rfile.read(int(self.headers["Content-Length"])))
        for scope in (scope for resource in request.resource_spans for scope in resource.scope_spans):
            for span in scope.spans:
                ids = span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex()
                facts = {
                    one.key: getattr(one.value, one.value.WhichOneof("value")) for one in span.attributes
                }
                self.server.spans.append(Span(span.name, *ids, span.status.code == 2, facts))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class Receiver(ThreadingHTTPServer):
    """It also reads the spans that `TestFunctions` writes into `folder`."""

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.folder, self.spans = folder, []
        self.environment = {
            "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": f"http://127.0.0.1:{self.server_port}/v1/traces",
            "OTEL_BSP_SCHEDULE_DELAY": "20",
            "no_proxy": "127.0.0.1",
            "SPANS_FOLDER": str(folder),
        }
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def server_close(self):
        self.shutdown()
        super().server_close()

    @contextlib.contextmanager
    def request(self):
        """A new trace. Yields a function that waits for a number of spans, and names them by path."""
        with TracerProvider().get_tracer("test").start_as_current_span("request") as root:
            yield lambda count: self._below(root.get_span_context(), count)

    def _below(self, root, count):
        def walk(spans, parent, path):
            for span in spans:
                if (span.trace, span.parent) == (f"{root.trace_id:032x}", parent):
                    yield span._replace(name=path + span.name)
                    yield from walk(spans, span.id, f"{path}{span.name}/")

        def found():
            of_swift = [Span(*json.loads(path.read_text())) for path in self.folder.glob("*.json")]
            return list(walk(self.spans + of_swift, f"{root.span_id:016x}", ""))

        eventually(lambda: len(found()) >= count, f"{count} spans arrive")
        return sorted(found(), key=lambda span: (span.name, span.attributes.get("isthmus.attempt")))
