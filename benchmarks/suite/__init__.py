"""What `make bench` runs: all benchmarks, their record, and the pages that show it."""
