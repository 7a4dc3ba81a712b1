"""How pickles are made. The functions that a pickle names are in the package above."""
