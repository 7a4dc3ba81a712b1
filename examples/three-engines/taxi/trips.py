"""Prepares made-up taxi trips with Dask."""

from __future__ import annotations

import dask.dataframe as dd
import numpy as np
import pandas as pd
from distributed import Client

RATES = {"Lisbon": 0.9, "Oslo": 2.4, "Vienna": 1.5}


def read_day(day: int) -> pd.DataFrame:
    """Stands for the file of one day. Some of its distances are wrong."""
    random = np.random.default_rng(day)
    trips = pd.DataFrame({"city": random.choice(list(RATES), 500), "kilometres": random.normal(8, 4, 500)})
    return trips.assign(fare=4 + trips.city.map(RATES) * trips.kilometres + random.uniform(-1, 1, 500))


def prepare() -> pd.DataFrame:
    """The valid trips of one week."""
    with Client():
        trips = dd.from_map(read_day, range(7))
        return trips[trips.kilometres > 0].compute().reset_index(drop=True)
