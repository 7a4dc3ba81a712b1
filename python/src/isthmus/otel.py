"""Traces tasks and messages with OpenTelemetry (the extra `otel`); see docs/guides/tracing.md."""

from isthmus_bridge.otel import TracingHook, configure

__all__ = ["TracingHook", "configure"]
