// Unsafe and preconcurrency because of the global `stdout`, which is set once, before the process has
// threads.
@unsafe @preconcurrency internal import Glibc

/// The C library's buffer for standard output, which Swift's `print` uses.
package enum BufferedOutput {
    /// Flushes after every line, even if standard output is a file, so that the output of a task is not lost
    /// if the process dies.
    package static func flushAtLineEnds() {
        // The process has no second thread yet, so nobody else uses the stream.
        unsafe setvbuf(stdout, nil, _IOLBF, 0)
    }

    /// Writes all buffered output.
    package static func flush() { fflush(nil) }
}
