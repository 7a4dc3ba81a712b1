import Logging
import SessionTransport
import TaskModel

extension AllowListWatch {
    /// Reads the allow-list again and again, and logs what changes, until the task is cancelled.
    func follow(logger: Logger, wake: @escaping @Sendable () -> Void) -> Task<Void, any Error> {
        Task.detached { [self] in
            while true {
                try await Task.sleep(for: .nanoseconds(Limits.allowListInterval.nanoseconds))
                switch look() {
                case .changed(let added, let revoked):
                    wake()
                    logger.notice(
                        "the list of keys has changed",
                        metadata: [
                            "added": "\(added.joined(separator: ", "))",
                            "revoked": "\(revoked.joined(separator: ", "))",
                        ])
                case .unusable(let why):
                    logger.error(
                        "the list of keys cannot be used, so no key is added or revoked until it is mended",
                        metadata: ["why": "\(why)"])
                case nil:
                    break
                }
            }
        }
    }
}
