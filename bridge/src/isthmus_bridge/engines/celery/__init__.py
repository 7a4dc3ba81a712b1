"""Celery: its backend, its driver, and its tasks and canvases as the functions of tasks."""
