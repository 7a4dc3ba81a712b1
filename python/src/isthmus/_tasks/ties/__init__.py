"""Calls that contain an object of Ray, Dask or Celery. `rule` says where they run."""
