internal import ControlAPI
internal import LocalCluster
internal import Posix
internal import SwiftProtobuf

/// Prints the output of a task until it has ended. Positions tell what has been printed already.
struct OutputFollower {
    /// Shorter than the interval at which workers send output.
    private static let interval = Duration.milliseconds(150)

    private let task: String
    private let streams: [Output.Stream]
    private var attempt: UInt32 = 0
    private var printed: [Output.Stream: UInt64] = [:]

    /// - Parameter streams: empty for all.
    init(task: String, streams: [Output.Stream]) { (self.task, self.streams) = (task, streams) }

    mutating func follow(_ cluster: ClusterCalls) async throws {
        while true {
            let output = try await cluster.calls.taskOutput(
                .with { ($0.task, $0.fromAttempt) = (task, max(1, attempt)) }, metadata: cluster.metadata,
                options: cluster.options)
            for part in output.parts { try show(part) }
            if output.state == .ended { return }
            try await Task.sleep(for: Self.interval)
        }
    }

    private mutating func show(_ part: Isthmus_Control_V1_OutputPart) throws {
        guard let name = part.stream.name, streams.isEmpty || streams.contains(name) else { return }
        if part.attempt > attempt {
            if part.attempt > 1 { StandardStream.error.write("[attempt \(part.attempt)]\n") }
            (attempt, printed) = (part.attempt, [:])
        }
        let (position, end) = (printed[name] ?? 0, part.offset + UInt64(part.content.count))
        guard end > position else { return }
        if part.offset > position {
            StandardStream.error.write("[\(part.offset - position) bytes of \(name) were not kept]\n")
        }
        let new = part.content.suffix(Int(clamping: end - position))
        try Screen.show(Array(new), on: name == .stdout ? .output : .error)
        printed[name] = end
    }
}
