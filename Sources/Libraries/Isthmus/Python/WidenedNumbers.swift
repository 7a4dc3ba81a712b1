import Logging
import Synchronization
import TaskModel

extension Limits {
    /// A collection with more elements, or one that lies deeper, is data and was not written as a literal.
    fileprivate static let literalElementsMax = 16
    fileprivate static let literalDepthMax = 4
}

/// Warns once of settings whose integers Swift has probably turned into floats.
///
/// Swift gives `["top_k": 40, "temperature": 0.7]` the type `[String: Double]` before Isthmus sees it, and
/// nothing tells it from a variable of that type. So the value cannot be corrected. A list of numbers outside
/// a dictionary is usually data, for which floats are right, and causes no warning.
package enum WidenedNumbers {
    private static let hasWarned = Atomic(false)

    /// These give all numbers of a column one type anyway.
    private static let frameMakers: Set<String> = [
        "DataFrame", "Series", "from_dict", "from_pydict", "table",
    ]

    /// - Parameter function: the name of the attribute that is called, if there is one.
    static func warn(of argument: Any?, passedTo function: @autoclosure () -> String?) {
        guard !hasWarned.load(ordering: .relaxed), areLikely(in: argument) else { return }
        let name = function() ?? "Python"
        guard !frameMakers.contains(name), !hasWarned.exchange(true, ordering: .relaxed) else { return }
        Logger(label: "isthmus").warning(
            """
            a dictionary for \(name) has both whole and fractional numbers, and all of them arrive as \
            floats. If it is a literal with integers, put it into `Py(…)`, which keeps 40 from becoming \
            40.0. This is logged once
            """)
    }

    /// Every argument of a handle comes here, so this compares types, which is faster than casts that fail.
    package static func areLikely(in value: Any?, isEntry: Bool = false, depth: Int = 0) -> Bool {
        guard let value, depth <= Limits.literalDepthMax else { return false }
        let kind = type(of: value)
        if kind == Int.self || kind == Double.self || kind == String.self { return false }
        if kind == PythonObject.self || kind == TaskArgument.self { return false }
        func cast<Exact>(to _: Exact.Type) -> Exact? { kind == Exact.self ? value as? Exact : nil }
        func contain<Part>(_ parts: some Collection<Part>, areEntries: Bool = true, _ of: (Part) -> Any?)
            -> Bool
        {
            parts.count <= Limits.literalElementsMax
                && parts.contains { areLikely(in: of($0), isEntry: areEntries, depth: depth + 1) }
        }
        if let list = cast(to: [Double].self) { return isEntry && areMixed(list) }
        if let numbers = cast(to: [String: Double].self) { return areMixed(numbers.values) }
        if let lists = cast(to: [String: [Double]].self) { return areMixed(lists.values.joined()) }
        if let nested = cast(to: [String: [String: Double]].self) {
            return areMixed(nested.values.lazy.flatMap { $0.values })
        }
        if let list = cast(to: [[String: Double]].self) { return areMixed(list.lazy.flatMap { $0.values }) }
        if let list = cast(to: [[String: [Double]]].self) {
            return areMixed(list.lazy.flatMap { $0.values.joined() })
        }
        if let literal = cast(to: PythonLiteral.self) {
            return areLikely(in: literal.content, depth: depth + 1)
        }
        if let spread = cast(to: PythonKeywords.self) {
            return areLikely(in: spread.mapping, depth: depth + 1)
        }
        if let list = cast(to: [Any?].self) { return contain(list, areEntries: false) { $0 } }
        if let list = cast(to: [Any].self) { return contain(list, areEntries: false) { $0 } }
        if let pairs = cast(to: OrderedPairs.self) { return contain(pairs.erased) { $0.1 } }
        if let pairs = cast(to: [String: Any].self) { return contain(pairs) { $0.value } }
        if let pairs = cast(to: [String: Any?].self) { return contain(pairs) { $0.value } }
        if let pairs = cast(to: KeyValuePairs<String, Any?>.self) { return contain(pairs) { $0.value } }
        // Generated bindings have these two types for a mapping whose values are `Any`.
        if let pairs = cast(to: KeyValuePairs<String, (any Sendable)?>.self) {
            return contain(pairs) { $0.value }
        }
        if let pairs = cast(to: [String: (any Sendable)?].self) { return contain(pairs) { $0.value } }
        return false
    }

    private static func areMixed(_ numbers: some Sequence<Double>) -> Bool {
        let first = Array(numbers.prefix(Limits.literalElementsMax + 1))
        let whole = first.count { $0.isFinite && $0 == $0.rounded() }
        return first.count <= Limits.literalElementsMax && whole > 0 && whole < first.count
    }
}
