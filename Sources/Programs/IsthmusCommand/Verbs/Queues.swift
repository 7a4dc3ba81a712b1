internal import ArgumentParser
internal import ControlAPI
internal import ControlServer
internal import Inspection
internal import LocalCluster
internal import Wire

/// `isthmus queues`
struct Queues: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the queues and topics, or look into a queue.",
        discussion: "The dead letters of a queue are the queue NAME.dead.")

    @Argument(help: "Only this queue or topic.") var name: String?
    @Option(
        defaultAsFlag: 10, parsing: .next,
        help: ArgumentHelp("Show the next messages, which stay in the queue.", valueName: "count"))
    var peek: Int?
    @Flag(help: "Drop the messages that wait. Those that consumers hold stay.") var purge = false
    @Flag(help: "Move the dead letters back into the queue.") var refill = false
    @Flag(help: "Deliver no message to consumers or to the function that serves it.") var pause = false
    @Flag(help: "End the pause.") var resume = false
    @Flag(help: "Print JSON, with whole values.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws {
        try OptionChecks.text(name, "NAME", "the name of a queue, as `isthmus queues` prints it")
        let flags: [(String, Bool)] = [
            ("--peek", peek != nil), ("--purge", purge), ("--refill", refill), ("--pause", pause),
            ("--resume", resume),
        ]
        let actions = flags.filter(\.1).map(\.0)
        if actions.count > 1 {
            throw ValidationError("\(actions[0]) and \(actions[1]) exclude each other: give one")
        }
        if let action = actions.first, name == nil {
            throw ValidationError("\(action) needs the name of a queue: isthmus queues NAME \(action)")
        }
        if watch.watch, purge || refill || pause || resume {
            throw ValidationError("--watch and \(actions[0]) exclude each other: give one")
        }
        if refill, name?.hasSuffix(".dead") == true {
            throw ValidationError("--refill takes the name of the queue itself, without .dead")
        }
        if let peek, peek < 1 { throw ValidationError("--peek \(peek): give a number of at least 1") }
    }

    func run() async throws {
        if let name, pause || resume {
            try await cluster.setPaused(pause, "queues", name, noun: "the queue", json: json)
            guard pause, !json, let queue = try await cluster.list("queues", name).first else { return }
            if queue["served_by"].isEmpty, queue["consumers"] == "0", queue["bytes"] == "0" {
                try Screen.show("nobody uses it now; `isthmus queues` lists the queues\n")
            }
            return
        }
        guard let name, peek != nil || purge || refill else { return try await watch.repeating(list) }
        if peek != nil { return try await watch.repeating { try await showMessages(of: name) } }
        let reply = try await cluster.ask("queues", purge ? "purge" : "refill", name)
        guard case .int(let count) = reply.result else { throw CommandFailure("the reply is not a number") }
        if json { return try JSONOutput.show([purge ? "purged" : "refilled": count]) }
        let shown = Pretty.escaped(name)
        try Screen.show(
            purge
                ? "dropped \(Pretty.count(count, "message")) of \(shown)\n"
                : "moved \(Pretty.count(count, "dead letter")) back into \(shown)\n")
    }

    private func list() async throws {
        let (queues, topics) = (
            try await cluster.list("queues", name), try await cluster.list("topics", name)
        )
        if json { return try JSONOutput.show(["queues": queues, "topics": topics]) }
        var queueTable = Table([
            .text("QUEUE"), .number("READY"), .number("DELAYED"), .number("HELD"), .number("DEAD"),
            .number("SIZE"), .number("CONSUMERS"), .number("WAITING PUTS"), .text("SERVED BY"),
        ])
        for queue in queues {
            queueTable.add([
                queue["name"], queue["ready"], queue["delayed"], queue["held"], queue["dead"],
                queue.bytes("bytes"), queue["consumers"], queue["waiting_puts"], queue["served_by"],
            ])
        }
        var topicTable = Table([
            .text("TOPIC"), .number("SUBSCRIBERS"), .number("KEPT"), .number("SIZE"),
            .number("WAITING PUBLISHES"),
        ])
        for topic in topics {
            topicTable.add([
                topic["name"], topic["subscribers"], topic["kept"], topic.bytes("bytes"),
                topic["waiting_publishes"],
            ])
        }
        try Table.show([queueTable, topicTable], or: "no queue or topic is in use")
        for queue in queues where queue.flag("paused") {
            try Screen.show("\nthe queue \(queue["name"]) is paused; --resume ends that\n")
        }
        for queue in queues where !queue["trouble"].isEmpty {
            try Screen.show("\nthe messages of \(queue["name"]) wait: \(queue["trouble"])\n")
        }
    }

    private func showMessages(of name: String) async throws {
        let reply = try await cluster.ask(
            "queues", "peek", name, arguments: .named(["count": peek.map { NeutralValue($0) }]))
        let messages = zip(try DeliveryHeader.all(in: reply.result), reply.values).map(MessageReport.init)
        if json { return try JSONOutput.show(["messages": messages.map(\.json)], keepsKeys: true) }
        let hasReasons = messages.contains { $0.header.reason != nil }
        var table = Table(
            [.number("ID"), .text("PUT"), .number("PRIORITY"), .text("VALUE")]
                + (hasReasons ? [.text("REASON")] : []))
        for message in messages {
            let header = message.header
            table.add(
                [
                    "\(header.id)", Pretty.time(microseconds: header.time), "\(header.priority)",
                    message.summary,
                ]
                    + (hasReasons ? [Pretty.escaped(header.reason ?? "")] : []))
        }
        try Table.show([table], or: "no message waits in \(Pretty.escaped(name))")
    }
}
