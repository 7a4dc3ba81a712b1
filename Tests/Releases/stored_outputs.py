"""A user's script whose cached tasks write and look for files: `SCRIPT ADDRESS`.

It prints a random value for each call, and whether that was a hit. The code of its functions is part of the
stored keys, and never changes.
"""

import os
import sys

import isthmus


def written(name):
    with open(name, "w") as file:
        file.write("12")


def appended(name):
    with open(name, "a") as file:
        file.write("a line\n")


def looked_for(name):
    return os.path.exists(name.lower())


def drawn(function, name):
    return function(name), os.urandom(8).hex()


if __name__ == "__main__":
    calls = {
        "unchanged": (written, "kept.txt"),
        "written": (written, "report.txt"),
        "grown": (appended, "grown.log"),
        "shortened": (appended, "shortened.log"),
        "presence": (looked_for, "DONE.FLAG"),
    }
    with isthmus.Client(sys.argv[1]) as client:
        for name, call in calls.items():
            future = client.options(cache="cached/").submit(drawn, *call)
            print(name, future.result(), "hit" if future.outcome.detail == "cached" else "miss")
