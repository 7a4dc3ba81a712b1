package import Posix
internal import TaskModel

/// Writes the result of a command to standard output. A failure to write it (a full disk, a closed pipe) is
/// an error, because the result is the purpose of the command. It also ends a `--watch` whose reader is
/// gone.
package enum Screen {
    package static func show(_ text: String) throws(PosixError) {
        try draw(text.escapingControls(keepsLines: true))
    }

    /// For text with control sequences of our own. The caller escapes the names in it.
    package static func draw(_ text: String) throws(PosixError) { try show(Array(text.utf8), on: .output) }

    package static func show(_ bytes: [UInt8], on stream: StandardStream) throws(PosixError) {
        try stream.write(bytes, until: .distantFuture)
    }
}
