import FoundationEssentials
import Posix
import TaskModel
import Wire

extension Limits {
    /// So many outputs of a cached call are checked for other writers, with two requests each.
    static let sharedOutputsCheckedMax = 64
}

/// Finds out whether another cached call on this machine has written the same file during this one.
///
/// The state of a file is taken when its call ends, so it could be the work of the other call. The cache of
/// the cluster has the time at which the last writer of each file has ended, so the later call finds out.
struct SharedOutputs {
    /// A decoded handle uses the client of the running task.
    private static let cache = Result {
        try NeutralValue.string(ClusterResults.name).decoded(as: ClusterCache<Int64>.self)
    }

    private let began = WallClock.sinceUnixEpoch.nanoseconds
    private let writtenBefore = SharedOutputs.bytesWritten

    /// To files and pipes, also by the child processes that have ended.
    private static var bytesWritten: UInt64 { KernelFile("/proc/self/io")["wchar"] ?? 0 }

    /// Returns a file that may have another call's content. Call it when the call has ended.
    ///
    /// Each such file gets a new time of modification, which makes the result of the other call a miss.
    func invalidateContested(among paths: [String]) async -> String? {
        guard !paths.isEmpty else { return nil }
        let written = Self.bytesWritten &- writtenBefore
        var shared: String?
        for path in paths.sorted().prefix(Limits.sharedOutputsCheckedMax) {
            // A larger file is the work of another process, such as a nested task.
            guard let size = FileStatus(path)?.size, size > 0, UInt64(size) <= written else { continue }
            // Without a cache, the call stores its result unchecked.
            guard let ended = try? await replaceEnd(ofWriterOf: path), ended > began else { continue }
            // This call has written the file, so it may change its time, unless the file has gone.
            try? FileManager.default.setAttributes([.modificationDate: Date()], ofItemAtPath: path)
            shared = path
        }
        return shared
    }

    /// Returns the time that the previous writer has left, or zero.
    private func replaceEnd(ofWriterOf path: String) async throws -> Int64 {
        let file = URL(filePath: path).absoluteURL.resolvingSymlinksInPath().path
        let key = "writers/" + blake2b128(Array("\(hostName()):\(file)".utf8)).hexadecimal
        let cache = try Self.cache.get()
        while true {
            let previous = try await cache.read(key).value
            let now = WallClock.sinceUnixEpoch.nanoseconds
            if try await cache.compareAndSet(key, expected: previous, now) { return previous ?? 0 }
        }
    }
}
