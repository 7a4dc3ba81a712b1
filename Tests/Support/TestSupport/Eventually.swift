import Foundation

/// Something did not happen before its deadline.
package struct NotInTime: Error, CustomStringConvertible {
    package let what: String

    package init(_ what: String) { self.what = what }

    package var description: String { "not in time: \(what)" }
}

/// Waits until the condition holds. Throws `NotInTime` if that takes longer than `limit`.
package func eventually(
    _ what: String, within limit: Duration = .seconds(20), _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + limit
    while try await !condition() {
        guard ContinuousClock.now < deadline else { throw NotInTime(what) }
        try await Task.sleep(for: .milliseconds(1))
    }
}

/// The same for a synchronous test. It blocks the calling thread.
package func eventually(
    blocking what: String, within limit: Duration = .seconds(30), _ condition: () throws -> Bool
) throws {
    let deadline = ContinuousClock.now + limit
    while try !condition() {
        guard ContinuousClock.now < deadline else { throw NotInTime(what) }
        Thread.sleep(forTimeInterval: 0.002)
    }
}
