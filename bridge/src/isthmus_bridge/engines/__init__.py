"""One folder for each engine, with its backend, its driver, and what runs in the place of its objects."""
