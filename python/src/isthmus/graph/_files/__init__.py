"""Makes graphs from files and from tables in memory."""
