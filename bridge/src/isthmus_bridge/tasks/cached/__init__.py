"""The keys and the stored results of tasks with the option `cache`."""
