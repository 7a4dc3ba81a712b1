import Wire

/// Keeps the numbers of options right while a snapshot writes the tasks of a session. A submission names the
/// number that its options had, which the client may since have forgotten, or given to others.
struct SnapshotOptions {
    private let client: ClientPeer
    private let writer: CommitWriter
    /// The index that each number stands for at this point of the snapshot.
    private var written: [UInt32: UInt32]

    /// The sets that are not forgotten have been written.
    init(_ client: ClientPeer, _ writer: CommitWriter) {
        self.client = client
        self.writer = writer
        written = client.options.indexes
    }

    /// Call it before each task.
    mutating func define(_ index: UInt32) {
        if index != 0 { assign(client.options.number(at: index), to: index) }
    }

    /// Gives all numbers their present meaning.
    mutating func finish() {
        for number in written.keys.sorted() { assign(number, to: client.options.indexes[number]) }
    }

    private mutating func assign(_ number: UInt32, to index: UInt32?) {
        guard written[number] != index else { return }
        if written[number] != nil {
            writer.write(.forgetOptions, of: client.about.session) { writer.bytes.uint32(number) }
        }
        if let index { writer.write(optionsAt: index, of: client) }
        written[number] = index
    }
}

extension CommitWriter {
    func write(optionsAt index: UInt32, of client: ClientPeer) {
        let fields = client.options.fields(at: index)
        write(.defineOptions, of: client.about.session) {
            bytes.uint32(client.options.number(at: index))
            bytes.uint32(UInt32(fields.count))
            bytes.fields(fields)
        }
    }
}
