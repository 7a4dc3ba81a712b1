internal import Dispatch
internal import Posix
internal import Synchronization
internal import TaskModel

extension Limits {
    /// How long a cluster that stops waits for this warning, which a full pipe can hold up forever.
    fileprivate static let lossWarningSeconds = 1
}

/// Says on the standard error of a program what its embedded cluster loses. A program that is killed cannot
/// say that itself, and nobody reads the cluster's log then.
final class LossWarning: Sendable {
    /// The inherited standard error of the program, or -1 if no warning is wanted any more.
    private let descriptor = Atomic<Int32>(-1)
    private let writing = DispatchQueue(label: "loss warning")

    /// Takes ownership of the descriptor.
    func direct(to inherited: Int32) { descriptor.store(inherited, ordering: .relaxed) }

    /// Closes the descriptor, because its reader may wait for that.
    func drop() { _ = take() }

    /// Writes the text unless it is nil or a warning was written before. Then it calls `proceed`, at least
    /// once.
    func write(_ text: @escaping @Sendable () async -> String?, then proceed: @escaping @Sendable () -> Void)
    {
        guard descriptor.load(ordering: .relaxed) >= 0 else { return proceed() }
        DispatchQueue.global().asyncAfter(
            deadline: .now() + .seconds(Limits.lossWarningSeconds), execute: proceed)
        Task {
            let text = await text()
            writing.async { [self] in
                if let text, let stream = take() { _ = try? stream.write(Array("isthmus: \(text)\n".utf8)) }
                proceed()
            }
        }
    }

    private func take() -> FileDescriptor? {
        let taken = descriptor.exchange(-1, ordering: .relaxed)
        return taken < 0 ? nil : FileDescriptor(owning: taken)
    }
}
