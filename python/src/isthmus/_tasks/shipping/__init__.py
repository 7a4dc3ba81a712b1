"""Brings the code of a program to the executors, and keeps it up to date there."""
