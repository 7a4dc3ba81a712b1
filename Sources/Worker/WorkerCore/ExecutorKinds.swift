// What differs between the kinds of executors.
//
// The rest of this core treats all kinds alike. A new kind needs its case in `ExecutorKind`, its traits
// and its position in `KindTable` below, and the command that starts its process in the server.

package import TaskModel

/// How a worker uses the executors of one kind.
package struct ExecutorTraits: Hashable, Sendable, BitwiseCopyable {
    /// How many attempts one process runs at once. Each of them has a slot of its own.
    package var capacity = 1
    /// Whether all slots have a process from the start. Otherwise there is only one at first, which reports
    /// what it offers, and the others are started when attempts wait for them.
    package var isEager: Bool
    /// How many processes without a slot are kept ready. They are started after the first loss of a process,
    /// or when an attempt may need a process of its own; see `Affinity.swift`.
    package var spares = 0
    /// Whether a process has to report what it offers before the worker joins.
    package var startsWithWorker = true

    package init(isEager: Bool, capacity: Int = 1, spares: Int = 0) {
        self.isEager = isEager
        self.capacity = capacity
        self.spares = spares
    }

    /// CPython runs one attempt at a time. It starts slowly, because tasks import large libraries.
    package static func python(spares: Int) -> ExecutorTraits {
        ExecutorTraits(isEager: true, spares: spares)
    }

    /// A Swift executable starts within milliseconds.
    package static var swift: ExecutorTraits { ExecutorTraits(isEager: false) }

    /// Most workers never run a command, and what its executor offers is always the same.
    package static var command: ExecutorTraits {
        var traits = ExecutorTraits(isEager: false)
        traits.startsWithWorker = false
        return traits
    }
}

/// One element per kind of executor, stored without an allocation.
package struct KindTable<Element> {
    /// One element for each case of `ExecutorKind`. The size has to be a literal, so `Tests/Tidy` checks it.
    private var elements: InlineArray<3, Element>

    /// The compiler reports a new kind here.
    @inline(__always) private static func position(of kind: ExecutorKind) -> Int {
        switch kind {
        case .python: 0
        case .swift: 1
        case .command: 2
        }
    }

    package init(repeating element: Element) { elements = InlineArray(repeating: element) }

    func contains(where predicate: (Element) -> Bool) -> Bool {
        for place in elements.indices where predicate(elements[place]) { return true }
        return false
    }

    package subscript(kind: ExecutorKind) -> Element {
        @inline(__always) get { elements[Self.position(of: kind)] }
        @inline(__always) _modify { yield &elements[Self.position(of: kind)] }
    }
}

extension KindTable: Sendable where Element: Sendable {}
extension KindTable: BitwiseCopyable where Element: BitwiseCopyable {}
