"""A cluster of real processes under random faults, and the check that it kept its promises."""
