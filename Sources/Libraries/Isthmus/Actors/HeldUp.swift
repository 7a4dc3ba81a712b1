import Logging
import TaskModel
import Wire

extension Limits {
    /// How long an actor waits before its client asks why. An actor that is replaced ends sooner.
    static let heldUpDelay = Duration.seconds(3)
    /// The pause doubles up to this, so that many waiting actors cost the scheduler little.
    static let heldUpDelayMax = Duration.seconds(60)
}

extension ClientSession {
    /// Warns once if a new actor cannot start because others have its resources.
    func warnIfHeldUp(_ actor: TaskID) {
        Task.detached { [weak self] in
            var pause = Limits.heldUpDelay
            while (try? await Task.sleep(for: pause)) != nil, let self, !self.isOver {
                let endpoint = ServiceEndpoint(self, "actors", actor.description, isOfTasks: false)
                guard let row = try? await endpoint.call("find").value, row["state"]?.string == "waiting"
                else { return }
                if let why = row["held_up"]?.string {
                    let type = row["type"]?.string ?? ""
                    return self.logger.warning("the actor \(actor) (\(type)) \(why)")
                }
                pause = min(pause * 2, Limits.heldUpDelayMax)
            }
        }
    }
}
