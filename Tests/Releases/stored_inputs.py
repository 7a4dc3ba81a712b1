"""A user's script whose cached tasks read files and a variable: `SCRIPT ADDRESS`.

It prints a random value for each call, and whether that was a hit. The code of its functions is part of the
stored keys, and never changes. `offer_inputs` of stored_project.py makes what they read.
"""

import contextlib
import os
import sys

import isthmus


def of_file(name):
    with open(name) as file:
        return file.read()


def of_missing_file():
    with contextlib.suppress(FileNotFoundError), open("override.txt") as file:
        return file.read()


def of_names():
    # If the code mentioned the folder, the times of its files would count too.
    return sorted(os.listdir("INBOX".lower()))


def of_pattern():
    return "parts/*.csv"


def of_database():
    import sqlite3

    sqlite3.connect("EMPTY.DB".lower()).close()


def of_variable():
    return os.environ["SHOP_REGION"]


def drawn(function, *arguments):
    return function(*arguments), os.urandom(8).hex()


if __name__ == "__main__":
    calls = {
        "unchanged": (of_file, "town.txt"),
        "file": (of_file, "prices.txt"),
        "missing": (of_missing_file,),
        "names": (of_names,),
        "tree": (of_pattern,),
        "database": (of_database,),
        "variable": (of_variable,),
    }
    with isthmus.Client(sys.argv[1]) as client:
        for name, call in calls.items():
            future = client.options(cache="cached/").submit(drawn, *call)
            print(name, future.result(), "hit" if future.outcome.detail == "cached" else "miss")
