"""`isthmus bindings`, which is also `python -m isthmus_bridge.bindings`."""

from __future__ import annotations

import argparse
import os
import sys
import threading
from pathlib import Path

from isthmus_bridge.bindings import from_swift, output
from isthmus_bridge.bindings.to_swift import importing, modules
from isthmus_bridge.bindings.to_swift.writing import files


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("isthmus bindings", allow_abbrev=False)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("module", nargs="?", help="the name or path of a Python module, to write Swift for")
    source.add_argument("--swift", metavar="EXECUTABLE", help="a Swift registry, to write Python for")
    parser.add_argument("-o", "--output", help="the file to write; default: standard output")
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if the file differs")
    parser.add_argument("--name", help="the name of the Swift type; default: that of the module")
    options = parser.parse_args()
    if empty := [name for name, value in vars(options).items() if value == ""]:
        parser.error(f"the value of {empty[0]} is empty")
    if options.check and options.output is None:
        parser.error("--check needs the file to compare: give -o FILE")
    if options.name is not None and options.swift is not None:
        parser.error("--name names a Swift type, and --swift writes Python: leave one out")
    if options.name is not None and not modules.is_usable_name(options.name):
        parser.error(f"--name {options.name!r} is no name of a Swift type, or one that the bindings need")
    return options


def _run(options: argparse.Namespace) -> str:
    """Returns what belongs on standard output. Raises `ValueError` with a message for the user."""
    # Now, because the module may change the folder.
    path = None if options.output is None else Path(options.output).absolute()
    notes: list[str] = []
    if options.swift is not None:
        text, source = from_swift.generate(options.swift), options.swift
    else:
        name, module = importing.load(options.module)
        text, notes = files.generate(name, module, options.name)
        source = getattr(module, "__file__", None)
    listing = "".join(f"{line}\n" for line in notes)
    if path is None:
        sys.stderr.write(listing)
        return text
    if source is not None and path.resolve() == Path(source).resolve():
        raise ValueError(f"{path} is what the bindings are made from: give another file with -o")
    if options.check:
        output.check(path, text)
    elif output.write(path, text):
        return f"Wrote {options.output}.\n{listing}"
    return f"{options.output} is up to date.\n{'' if options.check else listing}"


def main() -> None:
    """Run the command, and end the process."""
    options, status = _options(), 0
    with os.fdopen(os.dup(1), "wb") as results:
        # For good, and for compiled code too: the module may print at any time, even at exit.
        os.dup2(2, 1)
        try:
            results.write(_run(options).encode(errors="surrogateescape"))
        except ValueError as error:
            print(f"isthmus: {error}", file=sys.stderr)
            status = 1
    if threading.active_count() > 1:
        # Python would wait for the threads that the module has started.
        sys.stdout.flush()
        os._exit(status)
    sys.exit(status)


if __name__ == "__main__":
    main()
