/// Where the results of cached tasks are. `in_cluster.py` has the same names.
package enum CachedTasks {
    package static let cacheName = "isthmus.tasks"
    /// Python clients answer repeated calls themselves only while this key keeps its value.
    package static let token = "token"
}
