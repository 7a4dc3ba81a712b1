"""Runs the trials of an Optuna study as tasks. The study stays in the program that has made it."""
