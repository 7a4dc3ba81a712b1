internal import ArgumentParser
internal import Logging
internal import Synchronization

/// Options for the log of a long-running process, which is written to standard error.
package struct LogOptions: ParsableArguments {
    enum Format: String, ExpressibleByArgument, CaseIterable {
        case text, json
    }

    @Option(
        help: ArgumentHelp(
            "trace, debug, info, notice, warning, error or critical. Default: ISTHMUS_LOG, else info "
                + "(warning with --embedded).", valueName: "level"))
    var logLevel: String?

    @Option(help: "text, or json for one object on each line.") var logFormat = Format.text

    /// The format of this process's log.
    private static let formatInUse = Mutex(Format.text)

    /// The options for a child process that writes to the same log.
    static var optionsOfChild: [String] { formatInUse.withLock { $0 == .json ? ["--log-format=json"] : [] } }

    package init() {}

    package func validate() throws {
        if let text = logLevel ?? ClusterPlaces.environment("ISTHMUS_LOG"),
            Logger.Level(rawValue: text) == nil
        {
            let known = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
            let source = logLevel == nil ? "ISTHMUS_LOG=" : "--log-level "
            throw ValidationError("\(source)\(OptionChecks.quoted(text)) is none of \(known)")
        }
    }

    /// Call it once, before the first logger is created.
    package func bootstrap(isEmbedded: Bool = false) {
        let text = logLevel ?? ClusterPlaces.environment("ISTHMUS_LOG")
        let level = text.flatMap(Logger.Level.init(rawValue:)) ?? (isEmbedded ? .warning : .info)
        let format = logFormat
        Self.formatInUse.withLock { $0 = format }
        LoggingSystem.bootstrap { LineLogHandler(label: $0, level: level, format: format) }
    }
}
