internal import Glibc

/// A failed system call.
package struct PosixError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The failed operation, with the path or name that it was applied to.
    package let operation: String
    package let code: Int32

    package init(_ operation: String, code: Int32) {
        self.operation = operation
        self.code = code
    }

    /// For the system call that has just failed on this thread.
    package init(_ operation: String) {
        self.init(operation, code: errno)
    }

    package var description: String {
        // Code 0 means that no system call failed, and the text is complete.
        code == 0 ? operation : unsafe "\(operation): \(String(cString: strerror(code)))"
    }
}
