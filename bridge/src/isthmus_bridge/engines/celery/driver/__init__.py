"""Lets a driver send tasks to the Celery app of the cluster; see docs/internals/drivers.md."""
