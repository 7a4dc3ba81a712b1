"""The base class of errors. It is here because executors raise some of them, and may lack the client."""


class IsthmusError(Exception):
    """Base class of all errors that Isthmus itself raises."""

    # Pickles and the option `retry_on` know it by its public name.
    __module__ = "isthmus.errors"


def type_name(value: object) -> str:
    """How the message of an error names the type of a value."""
    kind = type(value)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"
