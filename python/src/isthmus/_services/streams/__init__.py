"""Tasks that yield items, which their caller reads as they come."""
