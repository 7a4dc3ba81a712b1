"""How functions, classes, arrays and exceptions are pickled, and the functions that such pickles call."""
