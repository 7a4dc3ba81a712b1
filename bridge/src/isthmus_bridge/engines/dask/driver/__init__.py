"""Lets a driver's own clients of Dask use the Dask of the cluster; see docs/internals/drivers.md."""
