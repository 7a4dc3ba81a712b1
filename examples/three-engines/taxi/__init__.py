"""Code for Dask, Ray and Celery, none of which mentions Isthmus."""
