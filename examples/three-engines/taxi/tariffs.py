"""Learns the tariff of each city with Ray."""

import numpy as np
import pandas as pd
import ray


@ray.remote
def fit(trips: pd.DataFrame) -> dict[str, float]:
    """The straight line through these fares."""
    rate, base = np.polyfit(trips.kilometres, trips.fare, 1)
    return {"base": float(base), "rate": float(rate)}


def train(trips: pd.DataFrame) -> dict[str, dict[str, float]]:
    """One tariff for each city."""
    print("The training begins.")
    ray.init()
    fits = {city: fit.remote(part) for city, part in trips.groupby("city")}
    return {str(city): ray.get(reference) for city, reference in fits.items()}
