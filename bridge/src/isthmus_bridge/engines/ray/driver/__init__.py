"""Lets `ray.init` in a driver join the Ray of the cluster; see docs/internals/drivers.md."""
