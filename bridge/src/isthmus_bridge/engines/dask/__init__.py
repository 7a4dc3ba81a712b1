"""Dask: its backend, its driver, and the tasks that stand in for its shuffles, locks and graphs."""
