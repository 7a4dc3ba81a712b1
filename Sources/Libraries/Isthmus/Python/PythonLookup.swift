/// The reading of one attribute.
///
/// `object.name` cannot suspend. So the next request to the process takes the reading along, and Python does
/// it before anything else. The attribute thus has the value that it had at its place in the program.
final class PythonLookup: Sendable {
    let process: PythonProcess
    /// The entry of the attribute, or of the exception that reading it has raised.
    let number: Int
    let name: String
    let block: Int
    let caller = currentTaskIdentity() ?? 0
    let owner: PythonObject

    init(_ name: String, of owner: PythonObject, in process: PythonProcess) {
        (self.name, self.owner, self.process) = (name, owner, process)
        (number, block) = (process.nextNumber(), PythonBlock.innermost(of: process)?.number ?? 0)
        process.lookups.add(self)
        process.release([])
    }

    deinit {
        outsideLocks { [process, number] in
            process.lookups.remove(CollectionOfOne(number))
            process.release([number])
        }
    }
}

/// The lookups of a process that no request has taken along yet.
final class UnsentLookups: Sendable {
    struct Entry: Sendable {
        let number: Int
        weak var lookup: PythonLookup?

        init(_ lookup: PythonLookup) { (number, self.lookup) = (lookup.number, lookup) }
    }

    private let entries = ClientMutex<[Int: Entry]>([:])

    func add(_ lookup: PythonLookup) { entries.withLock { $0[lookup.number] = Entry(lookup) } }

    func add(_ added: [Entry]) {
        // They must neither end under the lock, nor before they are listed.
        let living = added.compactMap(\.lookup)
        entries.withLock { for lookup in living { $0[lookup.number] = Entry(lookup) } }
        withExtendedLifetime(living) {}
    }

    func remove(_ numbers: some Sequence<Int>) {
        entries.withLock { for number in numbers { $0[number] = nil } }
    }

    /// All that are unsent or used, with those that lead to them, oldest first. Python skips what it has
    /// done.
    func all(and used: [PythonLookup]) -> [PythonLookup] {
        var found = used
        entries.withLock { for entry in $0.values { if let lookup = entry.lookup { found.append(lookup) } } }
        // The usual case: a method that is called at once.
        if used.count == 1, used[0].owner.attributeLookup == nil, found.allSatisfy({ $0 === used[0] }) {
            return used
        }
        var byNumber: [Int: PythonLookup] = [:]
        for last in found {
            for lookup in sequence(first: last, next: { $0.owner.attributeLookup }) {
                byNumber[lookup.number] = lookup
            }
        }
        return byNumber.values.sorted { $0.number < $1.number }
    }
}
