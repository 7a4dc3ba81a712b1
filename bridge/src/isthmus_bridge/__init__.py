"""The Python part of an executor, and code that it shares with the client.

`executors` runs inside `isthmus-executor` and communicates with Swift through the built-in module `_isthmus`.
Everything else is plain Python and needs only `cloudpickle`. For the layers, see
docs/internals/python-packages.md.
"""

from isthmus_bridge.base import released_names

PROTOCOL_VERSION = 2
"""Programs of all releases look for it here. See "The protocol number" in docs/internals/wire-protocol.md."""

released_names.install()
