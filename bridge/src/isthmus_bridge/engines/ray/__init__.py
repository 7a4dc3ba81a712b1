"""Ray: its backend, its driver, and its remote functions as the functions of tasks."""
