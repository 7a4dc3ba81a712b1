"""Dask and Ray, each in its folder, and the two ways in which an engine joins a cluster."""
