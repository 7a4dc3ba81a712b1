"""Access to the private names of a library, which any release may drop, and those of cloudpickle.

Nothing is imported before its first use. Dask and Ray have their tables in their folders, as `private_names`.
"""

from __future__ import annotations

import sys
from functools import partial, reduce
from importlib import import_module
from typing import Any, Final

from isthmus_bridge.base.exceptions import IsthmusError

__all__ = ["CLOUDPICKLE", "Adapter", "Unsupported"]


class Unsupported(IsthmusError, ImportError):
    """The installed release of a library lacks something that Isthmus needs."""


class Adapter:
    """Has an attribute for each place in a library.

    A place is `module`, `module:name`, or several of these with spaces if releases differ. `package:.field`
    gives a function that reads this field of an object, and takes a default like `getattr`.
    """

    def __init__(self, **places: str) -> None:
        self.places = places

    def __getattr__(self, name: str) -> Any:
        if name not in vars(self).get("places", ()):
            raise AttributeError(name)
        for module, _, path in (place.partition(":") for place in self.places[name].split()):
            if path.startswith("."):
                return vars(self).setdefault(name, partial(self._field, name, path[1:]))
            # A library that is missing altogether has its usual error.
            import_module(module.partition(".")[0])
            try:
                found = reduce(getattr, filter(None, path.split(".")), import_module(module))
            except (ImportError, AttributeError) as error:
                cause = error
            else:
                return vars(self).setdefault(name, found)
        raise self._unsupported(name) from cause

    def place(self, name: str) -> tuple[str, str]:
        """The module and the qualified name, to recognise something without importing it."""
        module, _, path = self.places[name].partition(":")
        return module, path

    def if_imported(self, name: str) -> Any:
        """The attribute; None unless the program has imported its module."""
        return getattr(self, name) if sys.modules.get(self.place(name)[0]) else None

    def replace(self, name: str, value: object) -> None:
        """Change a global of a module, also for the library itself."""
        module, path = self.place(name)
        vars(import_module(module))[path] = vars(self)[name] = value

    def _field(self, name: str, field: str, owner: object, *default: object) -> Any:
        try:
            # The handles of Ray answer `getattr` for any name.
            return object.__getattribute__(owner, field)
        except AttributeError as error:
            if default:
                return default[0]
            raise self._unsupported(name) from error

    def _unsupported(self, name: str) -> Unsupported:
        from isthmus_bridge.base import advice, oldest

        lacking = self.places[name].split()[0].replace(":.", ":").replace(":", ".")
        library = lacking.partition(".")[0]
        oldest.require(library)
        version = oldest.version_of(library)
        return Unsupported(
            f"Isthmus does not support {library} {version} of {sys.executable}, which has no {lacking}. "
            f"Upgrade Isthmus, or {advice.installing(f'{library}<{version}')}"
        )


_OF_CLOUDPICKLE: Final = """
    BUILTIN_TYPE_NAMES DYNAMIC_CLASS_TRACKER_BY_CLASS DYNAMIC_CLASS_TRACKER_BY_ID DYNAMIC_CLASS_TRACKER_LOCK
    PICKLE_BY_VALUE_MODULES class_getnewargs class_getstate class_setstate code_reduce enum_getstate
    extract_code_globals function_setstate get_or_create_tracker_id lookup_class_or_track make_function
    make_skeleton_class make_skeleton_enum should_pickle_by_reference whichmodule"""

CLOUDPICKLE: Final = Adapter(
    **{name: f"cloudpickle.cloudpickle:_{name}" for name in _OF_CLOUDPICKLE.split()},
    function_reduce="cloudpickle:Pickler._function_reduce",
    dynamic_function_reduce="cloudpickle:Pickler._dynamic_function_reduce",
)
