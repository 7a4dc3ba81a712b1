"""The base class of errors. It is here because executors raise some of them, and may lack the client."""


class IsthmusError(Exception):
    """Base class of all errors that Isthmus itself raises."""

    # Pickles and the option `retry_on` know it by its public name.
    __module__ = "isthmus.errors"
