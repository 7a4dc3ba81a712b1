"""A scene as a map: partitions sorted in space, tiles as tasks, and a page that is served or exported."""
