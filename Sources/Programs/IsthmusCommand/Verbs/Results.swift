internal import ArgumentParser
internal import FoundationEssentials
internal import Inspection
internal import Isthmus
internal import LocalCluster
internal import Posix
internal import Wire

/// `isthmus results`
struct Results: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the batches, or the results of one.",
        discussion: """
            A batch has the tasks of detached clients, and of durable clients with a name. A result that is \
            shown counts as fetched: the scheduler drops it after its --results-retention. A \
            pickled value is converted by a Python worker. If none does so in time, only its size is shown.
            """)

    @Argument(help: "The batch whose tasks to list.") var name: String?
    @Flag(help: "Wait until all tasks of the batch have ended.") var wait = false
    @Flag(help: "Cancel the tasks of the batch, and drop its results.") var forget = false
    @Flag(help: "List the results that are left, if the batch has dropped some.") var skipMissing = false
    @Flag(help: "Print JSON, with whole values.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var connection: ClientOptions

    /// The number of characters of a value in the table.
    private static let valueWidth = 100

    func validate() throws {
        try OptionChecks.text(name, "NAME", "the name of a batch, as `isthmus results` prints it")
        if name == nil, wait || forget {
            throw ValidationError("\(wait ? "--wait" : "--forget") needs the name of a batch")
        }
        if wait, forget { throw ValidationError("--wait and --forget exclude each other: give one") }
    }

    func run() async throws {
        try await connection.withClient(of: cluster) { client in
            guard let name else { return try show(try await client.batches()) }
            let report = try await client.batchReport(.describe, name)
            let sessions = report.sessions
            guard let batch = Batch.all(of: sessions).first else {
                throw CommandFailure(
                    "the scheduler keeps no batch \(OptionChecks.quoted(name)); `isthmus results` lists "
                        + "those that it keeps. A batch is dropped after --results-retention or "
                        + "--results-expiry, or when its program exceeds --results-sessions")
            }
            if forget {
                _ = try await client.sessions(.forget, name)
                return try show(forgotten: batch)
            }
            if !skipMissing { try report.checkComplete(name, option: "--skip-missing") }
            let reader = ResultReader(client: client, waits: wait, fetchesLargeValues: json)
            try show(try await reader.results(of: sessions, finished: batch.finished), of: name)
            guard !json, batch.unfetched > 0 || (wait && batch.unfinished > 0) else { return }
            let note =
                "Results that were shown now count as fetched, so the scheduler drops them after its "
                + "--results-retention. To keep them, save the output of --json.\n"
            try Screen.show(Array(note.utf8), on: .error)
        }
    }

    private func show(_ batches: [Batch]) throws {
        if json { return try JSONOutput.show(["batches": batches.map(\.json)]) }
        if batches.isEmpty { return try Screen.show("the scheduler keeps no batch\n") }
        var table = Table([
            .text("BATCH"), .text("USER"), .text("HOST"), .number("AGE"), .text("CLIENT"),
            .number("UNFINISHED"), .number("FINISHED"), .number("UNFETCHED"), .number("SIZE"),
        ])
        for batch in batches {
            let age = UInt64(max(0, Date().timeIntervalSince(batch.opened)) * 1e6)
            table.add([
                batch.name, batch.user, batch.host, Pretty.duration(microseconds: age),
                batch.isConnected ? "connected" : "gone", "\(batch.unfinished)", "\(batch.finished)",
                "\(batch.unfetched)", Pretty.bytes(UInt64(clamping: batch.bytes)),
            ])
        }
        try table.show()
    }

    private func show(forgotten batch: Batch) throws {
        if json { return try JSONOutput.show(["forgotten": batch.json]) }
        try Screen.show(
            "forgot \(Pretty.harmless(batch.name)): \(Pretty.count(batch.unfinished, "unfinished task")), "
                + "\(Pretty.count(batch.finished, "result"))\n")
    }

    private func show(_ results: [ResultReport], of name: String) throws {
        if json {
            let report: JSONObject = ["name": name, "tasks": results.map(\.json)]
            return try JSONOutput.show(report, keepsKeys: true)
        }
        var table = Table([.text("TASK"), .text("STATUS"), .text("RESULT")])
        for result in results {
            let line = result.summary.split(separator: "\n").joined(separator: " ")
            let isCut = line.count > Self.valueWidth
            table.add([result.task, result.status, isCut ? line.prefix(Self.valueWidth - 1) + "…" : line])
        }
        try table.show()
    }
}

extension Batch {
    fileprivate var json: JSONObject {
        let openedUs = Int64((opened.timeIntervalSince1970 * 1e6).rounded())
        return [
            "name": name, "user": user, "host": host, "opened_us": openedUs, "sessions": sessions,
            "connected": isConnected, "unfinished": unfinished, "finished": finished, "unfetched": unfetched,
            "result_bytes": bytes,
        ]
    }
}
