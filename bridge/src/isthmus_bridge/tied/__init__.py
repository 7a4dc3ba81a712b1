"""What runs in the place of an object of Ray, Dask or Celery. Stored jobs name these modules."""
