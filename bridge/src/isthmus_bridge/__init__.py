"""The Python part of an executor, and code that it shares with the client.

`executors` runs inside `isthmus-executor` and communicates with Swift through the built-in module `_isthmus`.
Everything else is plain Python and needs only `cloudpickle`. For the layers, see
docs/internals/python-packages.md.
"""

from isthmus_bridge.base import released_names

released_names.install()
