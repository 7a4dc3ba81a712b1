import FoundationEssentials
import Posix

/// Tells a client that stores a result under a key of its own that an outdated build has computed it.
enum ReplacedBuild {
    /// The detail for an outcome if the file that the worker has started is no longer the one that runs.
    static var warning: String? {
        let started = CommandLine.arguments[0]
        // Without /proc, nothing is known about the running file.
        guard started.hasPrefix("/"), let running = try? executablePath() else { return nil }
        // A link may lead elsewhere by now, and Linux appends " (deleted)" to the name of a replaced file.
        guard URL(filePath: started).resolvingSymlinksInPath().path != running else { return nil }
        return "warning: \(started) on \(hostName()) has been replaced, but its executor still runs the "
            + "earlier build, so the result is not stored. Restart the worker"
    }
}
