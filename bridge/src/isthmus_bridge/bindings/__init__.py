"""The generators behind `isthmus bindings`."""
