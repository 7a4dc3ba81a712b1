internal import CoreMetrics
internal import FoundationEssentials
internal import Logging
package import MonitorState
internal import Posix
package import SettingsFile
internal import Synchronization
internal import TaskModel

extension Limits {
    /// Messages that wait for one receiver. Beyond it, the oldest are dropped.
    static let alertBacklogMax = 100
    static let alertTimeout = Interval.seconds(10)
    /// The pauses between the tries of one message.
    static let alertRetryPauses: [Duration] = [.seconds(1), .seconds(5), .seconds(30)]
}

/// The content of `--alerts FILE`.
package struct AlertsFile: Sendable {
    package private(set) var settings = AlertSettings()
    private(set) var receivers: [AlertReceiver] = []

    package init() {}

    package init(path: String) throws(SettingsError) {
        let file = try SettingsTable(path: path)
        settings = try AlertSettings(file)
        for table in try file.tables("receiver") { receivers.append(try AlertReceiver(table)) }
    }
}

struct DeliveryFailure: Error, CustomStringConvertible {
    let description: String
}

/// A webhook or a command. Each has a backlog and a task of its own, so one that hangs delays no other.
struct AlertReceiver: Sendable {
    private enum Target {
        case webhook(Webhook)
        case command([String])
    }

    /// The messages in the backlog, and the one that is being delivered.
    private final class Unfinished: Sendable {
        let count = Atomic(0)
    }

    private let unfinished = Unfinished()
    private let target: Target
    private let leastSeverity: Severity
    private let timeout: Interval
    private let backlog = AsyncStream<AlertMessage>.makeStream(
        bufferingPolicy: .bufferingNewest(Limits.alertBacklogMax))
    private let failures = Counter(label: "isthmus_alert_deliveries_failed_total")

    init(_ table: SettingsTable) throws(SettingsError) {
        leastSeverity = try table.choice("severity", of: Severity.self) ?? .info
        timeout = try table.duration("timeout") ?? Limits.alertTimeout
        guard timeout > .zero else { throw table.error(at: "timeout", "`timeout` must be more than 0") }
        try table.allow(["webhook", "headers", "authority", "command", "severity", "timeout"])
        guard table.keys.contains("webhook") != table.keys.contains("command") else {
            throw table.error("give each [[receiver]] either a `webhook` or a `command`")
        }
        guard let command = try table.texts("command") else {
            target = .webhook(try Webhook(table))
            return
        }
        try table.allow(["command", "severity", "timeout"])
        guard command.first.flatMap(ExternalCommand.find) != nil else {
            throw table.error(
                at: "command",
                "\"\(command.first ?? "")\" is not an executable file; list a program and then its arguments")
        }
        target = .command(command)
    }

    func post(_ message: AlertMessage, _ logger: Logger) {
        guard message.severity >= leastSeverity else { return }
        unfinished.count.add(1, ordering: .relaxed)
        guard case .dropped(let oldest) = backlog.continuation.yield(message) else { return }
        unfinished.count.subtract(1, ordering: .relaxed)
        failures.increment()
        logger.warning(
            "an alert is given up, because its receiver is too far behind",
            metadata: ["rule": "\(oldest.rule)"])
    }

    /// Delivers in order, until it is cancelled.
    func run(_ logger: Logger) async throws {
        defer {
            let count = unfinished.count.load(ordering: .relaxed)
            if count > 0 {
                logger.warning(
                    "alerts were not delivered, because the scheduler stops; they are in this log",
                    metadata: ["count": "\(count)"])
            }
        }
        for await message in backlog.stream {
            var pauses = Limits.alertRetryPauses[...]
            while let problem = await deliver(message) {
                try Task.checkCancellation()
                logger.warning(
                    "an alert was not delivered, and is \(pauses.isEmpty ? "given up" : "tried again")",
                    metadata: ["rule": "\(message.rule)", "why": "\(problem)"])
                guard let pause = pauses.popFirst() else {
                    failures.increment()
                    break
                }
                try await Task.sleep(for: pause)
            }
            unfinished.count.subtract(1, ordering: .relaxed)
        }
    }

    /// Returns what went wrong.
    private func deliver(_ message: AlertMessage) async -> String? {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        do {
            let json = Array(try encoder.encode(message.forChat))
            switch target {
            case .webhook(let webhook): try await webhook.post(json, timeout: timeout)
            case .command(let arguments): try await run(arguments, message, json)
            }
            return nil
        } catch {
            return "\(error)"
        }
    }

    private func run(_ arguments: [String], _ message: AlertMessage, _ json: [UInt8]) async throws {
        let variables = [
            "ISTHMUS_ALERT_RULE": message.rule, "ISTHMUS_ALERT_SEVERITY": message.severity.rawValue,
            "ISTHMUS_ALERT_STATUS": message.status.rawValue, "ISTHMUS_ALERT_TEXT": message.text,
        ]
        let command = ExternalCommand(arguments, environment: variables, input: json + "\n".utf8)
        let result = try await command.run(timeout: timeout)
        guard result.status != .code(0) else { return }
        let end = result.status?.description ?? "did not end in time"
        throw DeliveryFailure(description: "\(arguments[0]) \(end) \(result.errors.suffix(500))")
    }
}
