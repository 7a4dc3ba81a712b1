import Logging

/// Logs the warnings of libraries that work without a client, and so without its logger.
package enum LibraryWarning {
    /// Tests read the warnings with this, because a process can set up its logging only once.
    @TaskLocal package static var observer: (@Sendable (String) -> Void)?

    package static func log(_ text: String) {
        observer?(text)
        Logger(label: "isthmus").warning("\(text)")
    }
}
