/// A user's name or key, compared and ordered by its bytes, as Python, Redis and file systems do.
///
/// `String` takes "caf\u{e9}" and "cafe\u{301}" for the same, so two callers would share one job or lock. A
/// table of users' names has keys of this type, and two such names are compared with `exact`.
package struct ExactName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let text: String

    package init(_ text: String) { self.text = text }

    package var description: String { text }

    package static func == (left: Self, right: Self) -> Bool { left.text.utf8.elementsEqual(right.text.utf8) }

    package static func < (left: Self, right: Self) -> Bool {
        left.text.utf8.lexicographicallyPrecedes(right.text.utf8)
    }
}

extension String {
    package var exact: ExactName { ExactName(self) }
}

extension Dictionary where Key == ExactName {
    package subscript(name: String) -> Value? {
        get { self[name.exact] }
        _modify { yield &self[name.exact] }
    }

    package subscript(name: String, default initial: @autoclosure () -> Value) -> Value {
        get { self[name.exact] ?? initial() }
        _modify { yield &self[name.exact, default: initial()] }
    }

    package var names: [String] { keys.map(\.text) }

    /// The entries in the order of their names.
    package var byName: [(key: String, value: Value)] {
        sorted { $0.key < $1.key }.map { (key: $0.key.text, value: $0.value) }
    }
}
