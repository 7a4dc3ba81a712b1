"""A pipeline of Ray Data."""

import ray


def total(count):
    squares = ray.data.range(count).map_batches(lambda batch: {"square": batch["id"] ** 2})
    return sum(row["square"] for row in squares.iter_rows())
