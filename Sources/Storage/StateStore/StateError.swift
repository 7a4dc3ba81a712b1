/// Why a store cannot do what it was asked: what happened, where, and what to do.
package struct StateError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
