public import FoundationEssentials
import TaskModel
import Wire

/// The state of a job's step at one moment.
public struct StepStatus: Sendable, Hashable, Decodable {
    /// Its name in the job.
    public let name: String
    private let status: JobStatus
    private let isSleep: Bool

    /// What `Steps.id` returns. `client.job(id).details()` has the errors of its attempts and its output.
    public var id: String { status.id }
    /// As for a job. A sleep is `scheduled` until it is over.
    public var state: JobStatus.State { status.state }
    /// The name of its function; nil for a sleep.
    public var function: String? { isSleep ? nil : status.function }
    /// When the job first asked for it.
    public var started: Date { status.enqueued }
    /// The end of a sleep, or the earliest time of the next attempt.
    public var due: Date { status.due }
    /// When it has ended; nil until then.
    public var ended: Date? { status.ended }
    /// The number of its latest attempt; 0 before the first.
    public var attempt: Int { status.attempt }
    /// Why it or its last attempt has failed, or why no worker can run it.
    public var error: String? { status.error }

    private enum CodingKeys: CodingKey { case name, sleep }

    /// Reads a row of the scheduler's answer.
    public init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        name = try fields.decode(String.self, forKey: .name)
        isSleep = try fields.decode(Bool.self, forKey: .sleep)
        status = try JobStatus(from: decoder)
    }
}

extension ClusterJob {
    private struct StepPage: Decodable {
        let steps: [StepStatus]
        let next: Int64?
    }

    /// Its steps, in the order of their start.
    public func steps() async throws -> [StepStatus] {
        var steps: [StepStatus] = []
        var after: Int64? = 0
        while let from = after {
            let page: StepPage = try await found(endpoint.call("steps", ["after": .int(from)])).decoded()
            steps += page.steps
            after = page.next
        }
        return steps
    }
}
