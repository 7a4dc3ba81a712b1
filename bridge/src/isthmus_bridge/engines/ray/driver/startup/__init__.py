"""Has the `sitecustomize` that drivers upload for the workers of Ray."""
