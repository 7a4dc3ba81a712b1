internal import CZeroMQ

/// A failed call of libzmq.
package struct ZeroMQError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The failed operation, with the address or option that it was applied to.
    package let operation: String
    package let code: Int32

    /// For the call that has just failed on this thread.
    init(_ operation: String) {
        self.operation = operation
        code = zmq_errno()
    }

    package var description: String {
        unsafe "\(operation): \(String(cString: zmq_strerror(code)))"
    }
}
