"""The name under which stored pickles refer to `WireError`, which can be the cause of a task's exception."""

from ._protocol.wire_fields import WireError

__all__ = ["WireError"]
