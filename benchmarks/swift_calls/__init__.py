"""A Swift program that calls Python, through Isthmus and over HTTP."""
