"""What pip runs to build the package. None of it is installed."""
