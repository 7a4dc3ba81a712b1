/// Limits the threads that native libraries start in an executor. By default, each library starts one per
/// core of the machine, in every executor.
enum NativeThreads {
    /// Other libraries also use this variable if their own is not set.
    static let general = "OMP_NUM_THREADS"

    /// The same variables that joblib sets for its processes.
    private static let others = [
        "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "BLIS_NUM_THREADS", "VECLIB_MAXIMUM_THREADS",
        "NUMEXPR_NUM_THREADS", "NUMBA_NUM_THREADS",
    ]

    /// The variables to add to an environment. A variable that the user has set is not changed. If the user
    /// has set that of OpenMP, it applies to all libraries, and nothing is added.
    static func variables(beside environment: [String], cpus: UInt64) -> [String] {
        func isSet(_ name: String) -> Bool { environment.contains { $0.hasPrefix(name + "=") } }
        if isSet(general) { return [] }
        return ([general] + others).filter { !isSet($0) }.map { "\($0)=\(cpus)" }
    }
}
