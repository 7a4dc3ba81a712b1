"""The code, folder and environment that a client brings to executors."""
