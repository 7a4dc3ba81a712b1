"""The command `isthmus run`, which runs a program as a driver."""
