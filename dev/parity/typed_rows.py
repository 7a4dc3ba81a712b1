"""The part of `rows.py` about the typed calls of Swift."""

from row import Row

_DIRECT = "Swift only: Python passes the callable itself, and type checkers read its hints"

TYPED_ROWS: dict[str, list[Row]] = {
    "Typed calls": [
        Row(
            "a call with its arguments and type",
            "",
            "TaskCall*; StreamCall; SwiftFunction*; ClientProvider*; Client.client; EachMessage*",
            _DIRECT,
        ),
        Row(
            "a value or a task as an argument",
            "",
            "TaskInput; Array.InputValue; Dictionary.InputValue; Optional.InputValue; RemoteTask.InputValue",
            _DIRECT,
        ),
        Row("a pool with the methods of its class", "", "Client.pool*; ConstructorCall", _DIRECT),
        Row("a folder of Python", "", "PythonProject", "Swift only: the plugin of SwiftPM finds it"),
        Row(
            "one `catch` for all failures",
            "",
            "IsthmusFailure; IsthmusError.httpStatus",
            "Python: `IsthmusError` is the base class of the package's own errors",
        ),
    ],
}
