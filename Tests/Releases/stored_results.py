"""A user's script with cached tasks and a pipeline in its working directory: `SCRIPT ADDRESS`.

Its functions return random values, so it prints the same again only if their results are found. Their code is
part of the stored keys, and never changes.
"""

import os
import sys

import isthmus


def drawn(*_):
    return os.urandom(8).hex()


def load(size):
    return os.urandom(size).hex()


def score(load):
    return {"length": len(load)}


if __name__ == "__main__":
    with isthmus.Client(sys.argv[1]) as client:
        # The key of a handle has the module of its class.
        handles = [client.queue("jobs"), client.lock("ledger"), client.counter("hits"), client.cache("cache")]
        for argument in [1, {"a": (2.5, None)}, *handles, isthmus.command("echo")]:
            print(client.options(cache="cached/").submit(drawn, argument).result())
        pipeline = isthmus.ml.Pipeline("pipeline")
        pipeline.step(load)
        pipeline.step(score, metrics=True)
        print(pipeline.run(size=4)["load"])
