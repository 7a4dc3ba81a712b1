"""Benchmarks of large values, beside Ray and Dask."""
