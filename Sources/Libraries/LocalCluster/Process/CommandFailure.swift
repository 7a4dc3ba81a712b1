/// An error of a command: a message for the user that says what to do, and the exit code.
package struct CommandFailure: Error {
    package enum Code: Int32 {
        case failure = 1
        case usage = 2
        case noCluster = 3
    }

    package let code: Code
    package let message: String

    package init(_ message: String, code: Code = .failure) {
        self.message = message
        self.code = code
    }
}
