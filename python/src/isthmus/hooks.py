"""Carries context, such as a trace, from `submit` and `put` to the task; see docs/guides/tracing.md."""

from isthmus_bridge.tasks.hooks import Arrival, Hook, add, remove

__all__ = ["Arrival", "Hook", "add", "remove"]
