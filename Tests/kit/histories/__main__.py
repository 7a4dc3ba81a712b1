"""Prints the verdict on a history. Exits with 0 if it is good, 1 if it is bad, and 2 without a verdict."""

import argparse
import sys

from . import SearchTooLarge, check_eventual, check_sequential, check_strong, check_weak, read


def main(arguments: list[str] | None = None) -> int:
    """Runs the command and returns its exit status."""
    parser = argparse.ArgumentParser(prog="python -m kit.histories", description=__doc__)
    parser.add_argument("level", choices=["strong", "sequential", "weak", "eventual"])
    parser.add_argument("file", help="JSON lines, or Jepsen's EDN with get, put and append")
    parser.add_argument("--max-staleness", type=float, metavar="SECONDS", help="required for weak")
    given = parser.parse_args(arguments)
    if (given.level == "weak") != (given.max_staleness is not None):
        parser.error("give --max-staleness for weak, and only for weak")
    check = {
        "strong": check_strong,
        "sequential": check_sequential,
        "weak": lambda history: check_weak(history, given.max_staleness),
        "eventual": check_eventual,
    }[given.level]
    try:
        history = read(given.file)
        fault = check(history)
    except (OSError, ValueError, SearchTooLarge) as error:
        print(f"no verdict on {given.file}: {error}", file=sys.stderr)
        return 2
    print(f"bad: {fault}" if fault else f"ok: {len(history)} operations")
    return 1 if fault else 0


if __name__ == "__main__":
    sys.exit(main())
