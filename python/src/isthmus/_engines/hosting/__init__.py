"""The providers `ray` and `dask` of the autoscaler. `EngineProvider` in the scheduler starts this program."""
