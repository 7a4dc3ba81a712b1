internal import Glibc
package import TaskModel

/// A short program that an operator has named. Its arguments never pass a shell. When it ends, so does
/// the rest of its process group.
package struct ExternalCommand: Sendable {
    package struct Result: Sendable {
        /// Nil if it was killed, because of its timeout, a cancellation, or too much output.
        package let status: ExitStatus?
        /// As it was printed, so it is for parsing and not for messages.
        package let output: String
        /// Their end, without secrets.
        package let errors: String
    }

    /// Of both streams together. It is more than a listing of all nodes.
    private static let outputBytesMax = 16 << 20
    /// More than any message shows.
    private static let errorBytesMax = 16 << 10

    private let arguments: [String]
    private let environment: [String: String]
    private let input: [UInt8]

    /// - Parameter environment: in addition to that of this process.
    package init(_ arguments: [String], environment: [String: String] = [:], input: [UInt8] = []) {
        (self.arguments, self.environment, self.input) = (arguments, environment, input)
    }

    /// Looks in `PATH` for a name without a slash.
    package static func find(_ program: String) -> String? {
        let folders = (environmentVariable("PATH") ?? "/usr/bin:/bin").split(separator: ":")
        let paths = program.contains("/") ? [program] : folders.map { "\($0)/\(program)" }
        return program.isEmpty ? nil : paths.first(where: isExecutable)
    }

    /// Throws if the program cannot be started.
    package func run(timeout: Interval) async throws(PosixError) -> Result {
        guard let path = arguments.first.flatMap(Self.find) else {
            throw PosixError("starting \(arguments.first ?? "an empty command")", code: ENOENT)
        }
        // With files instead of pipes, neither side ever waits for the other.
        let source = try FileDescriptor.memoryFile("input", appending: false)
        try input.withSpan { (bytes) throws(PosixError) in try source.write(all: bytes, at: 0) }
        let output = try FileDescriptor.memoryFile("output")
        let errors = try FileDescriptor.memoryFile("errors")
        let inherited = inheritedEnvironment().filter { environment[String($0.prefix { $0 != "=" })] == nil }
        var child = try ChildProcess(
            [path] + arguments.dropFirst(), environment: inherited + environment.map { "\($0)=\($1)" },
            descriptors: [source.rawValue, output.rawValue, errors.rawValue])
        let deadline = MonotonicClock.now + timeout
        var status = try child.reap()
        while status == nil, MonotonicClock.now < deadline, !Task.isCancelled,
            try output.size() + errors.size() <= Self.outputBytesMax
        {
            try? await Task.sleep(for: .milliseconds(20))
            status = try child.reap()
        }
        child.killGroup()
        return Result(
            status: status, output: try Self.text(of: output),
            errors: errors.lastWords(bytesMax: Self.errorBytesMax))
    }

    private static func text(of file: borrowing FileDescriptor) throws(PosixError) -> String {
        var bytes = [UInt8](repeating: 0, count: min(try file.size(), outputBytesMax))
        guard !bytes.isEmpty, case .bytes(let count) = try file.read(into: &bytes, position: 0) else {
            return ""
        }
        return String(decoding: bytes[..<count], as: UTF8.self)
    }
}
