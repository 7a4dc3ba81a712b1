// What the scheduler, a worker and its tasks share about the access of tasks. See "The access of tasks" in
// docs/internals/wire-protocol.md. `python/src/isthmus/_transport/task_keys.py` reads the file too.

import Posix
import TaskModel
package import Wire

/// A secret of one worker's process. A client that shows it runs in a task of that worker.
package struct TaskPass: Hashable, Sendable {
    private static let digits = 32

    fileprivate let text: String

    fileprivate init() {
        text = (0..<Self.digits).map { _ in String(randomUInt64() & 15, radix: 16) }.joined()
    }

    /// Nil if the fields of this hello have none.
    package init?(_ fields: [Field]) {
        guard let text = fields["pass"]?.string, text.utf8.count == Self.digits else { return nil }
        self.text = text
    }

    package var field: Field { Field("pass", .string(text)) }

    /// Stands for the key of a task's session. Workers share keys and know the ids of sessions, so the name
    /// of the worker's key alone would let them continue a session of somebody else.
    package func keyName(withWorkerKey name: String) -> String { "\(Self.keyNamePrefix)\(text) \(name)" }

    /// No line of the allow-list has such a name.
    fileprivate static let keyNamePrefix = "\ntask "
}

extension Hello {
    /// Whether a client has no key but that of its worker.
    package var hasBorrowedKey: Bool { keyName?.hasPrefix(TaskPass.keyNamePrefix) == true }
}

/// A worker's key and its pass, for its executors. They are in a file in memory, which only the worker's user
/// can open and which ends with the worker. Tasks often print their environment, so that has only the path.
package final class TaskKeyFile {
    package static let variable = "ISTHMUS_TASK_KEY"

    package let path: String
    package let pass: TaskPass
    private let file: FileDescriptor

    package init(_ keys: PeerKeys) throws {
        let pass = TaskPass()
        let file = try FileDescriptor.memoryFile("isthmus task key")
        let words = [pass.text, keys.pair.publicKey, keys.pair.secretKey, keys.scheduler]
        _ = try file.write(Array(words.joined(separator: " ").utf8))
        self.pass = pass
        path = "/proc/\(processID())/fd/\(file.rawValue)"
        self.file = file
    }

    /// What a client that was given no key connects with; nil unless a worker has provided something.
    package static func ofThisProcess() throws(TransportError) -> (keys: PeerKeys, fields: [Field])? {
        guard let life = environmentVariable("ISTHMUS_EXECUTOR_LIFE") else { return nil }
        var own: PeerKeys?
        if let path = environmentVariable("ISTHMUS_CLIENT_KEY"), !path.isEmpty {
            own = try PeerKeys(reading: path)
        }
        guard let path = environmentVariable(variable) else { return own.map { ($0, []) } }
        let bytes = (try? readFile(path, bytesMax: Limits.keyFileBytesMax)) ?? []
        let words = String(decoding: bytes, as: UTF8.self).split(separator: " ").map(String.init)
        guard words.count >= 4, let executor = life.split(separator: ".").last.flatMap({ UInt64($0) }) else {
            if let own { return (own, []) }
            throw TransportError(
                "the key for tasks cannot be read at \(path): the worker has ended, or this process has "
                    + "another user or container. Give it a client.key")
        }
        let lent = PeerKeys(lent: KeyPair(publicKey: words[1], secretKey: words[2]), scheduler: words[3])
        return (own ?? lent, [Field("pass", .string(words[0])), Field("executor", .unsigned(executor))])
    }
}

extension PeerKeys {
    fileprivate init(lent pair: KeyPair, scheduler: String) {
        role = .client
        self.pair = pair
        self.scheduler = scheduler
    }
}

/// Names executors by their generations. From the scheduler: these have clients. From a worker: these have
/// ended.
package struct AccessNote {
    package static let service = "access"

    package let executors: [UInt32]
    /// Whether no other executor of the worker has a client.
    package let isComplete: Bool

    package init(_ executors: [UInt32], isComplete: Bool = false) {
        self.executors = executors
        self.isComplete = isComplete
    }

    package init(decoding message: ServiceMessage) throws(WireError) {
        self = try NeutralBuffer.array(message.bytes).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            let flags = try reader.uint8("flags")
            var executors: [UInt32] = []
            while reader.remaining > 0 { executors.append(try reader.uint32("executor")) }
            return AccessNote(executors, isComplete: flags & 1 != 0)
        }
    }

    package var message: ServiceMessage {
        var writer = ByteWriter()
        writer.uint8(isComplete ? 1 : 0)
        for executor in executors { writer.uint32(executor) }
        return ServiceMessage(service: Self.service, writer.bytes)
    }
}
