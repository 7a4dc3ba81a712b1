import Synchronization
import TaskModel

extension Limits {
    /// Reflection takes microseconds, so only the first values of each type are examined.
    fileprivate static let wrapperChecksMax = 256
    /// Encoding a property again counts as so many checks, because the property may be large.
    fileprivate static let wrapperComparisonCost = 32
    /// A wrapper has few properties, and lies in few other wrappers.
    fileprivate static let wrapperPropertiesMax = 16
    fileprivate static let wrapperDepthMax = 4
    /// A smaller number of seconds is a Unix time before May 1970, so it is hardly meant as one.
    fileprivate static let unixTimeMin = 1e7
}

/// Warns of a type that calls `value.encode(to:)` or `Date(from:)` instead of using a container.
///
/// The coder never sees that value, so it gets the standard library's form, such as the seconds since 2001.
/// That is not corrected, because stored messages and their readers may rely on it.
package enum ForwardingWrappers {
    private struct State {
        var checks: [ObjectIdentifier: Int] = [:]
        var warn: (@Sendable (String) -> Void)?
    }

    private static let state = Mutex(State())
    /// The last type that had no checks left, which spares the elements of an array the lock.
    private static let lastSettled = Atomic<ObjectIdentifier?>(nil)

    /// This module has no logger, so nothing is checked until this has been called.
    package static func report(to warn: @escaping @Sendable (String) -> Void) {
        state.withLock { if $0.warn == nil { $0.warn = warn } }
    }

    static func check<T>(_ value: T, writtenTo node: NeutralNode) {
        guard resemblesStandardForm(node.content), spend(1, on: T.self) else { return }
        let property = forwarded(in: value, forHints: node.dependencies.isForHints) {
            try NeutralNode.Child.node(node).resolved(depth: 0)
        }
        guard let property else { return }
        warn(
            of: T.self,
            "\(T.self) encodes its \(property) in the standard library's form, which Python takes for "
                + "another value, such as a Date for the seconds since 2001. Encode it into "
                + "`encoder.singleValueContainer()` instead of calling `encode(to:)`, and decode it likewise")
    }

    /// Only a `Date` needs this. The standard forms of the other types are too unlike Python's to be read.
    static func check<T>(_ value: T, readFrom form: NeutralValue) {
        let number: Double
        if case .float(let seconds) = form {
            number = seconds
        } else if case .int(let seconds) = form {
            number = Double(seconds)
        } else {
            return
        }
        guard number >= Limits.unixTimeMin, spend(1, on: T.self),
            let property = forwarded(in: value, forHints: false, as: { .float(number) })
        else { return }
        warn(
            of: T.self,
            "\(T.self) decodes its \(property) from a number as the seconds since 2001, which is wrong for "
                + "a Unix time. Decode it from `decoder.singleValueContainer()` instead of calling "
                + "`init(from:)`, and send a datetime")
    }

    /// Rules out most values at little cost. A text, such as that of a `UUID`, means the same in Python.
    private static func resemblesStandardForm(_ content: NeutralNode.Content) -> Bool {
        switch content {
        case .leaf(.float), .list: return true
        case .unset, .leaf: return false
        case .map(let entries):
            return entries.contains { entry in
                // A dictionary writes its key "7" as a number. The names are of Decimal, URL and NDArray.
                guard case .string(let name) = entry.key else { return true }
                return name == "mantissa" || name == "relative" || name == "dtype"
            }
        }
    }

    /// The type of a stored property whose standard form is the whole form, and differs from ours.
    private static func forwarded<T>(
        in value: T, forHints: Bool, as whole: () throws -> NeutralValue
    ) -> Any.Type? {
        for property in specialProperties(of: value, depth: 1) {
            guard spend(Limits.wrapperComparisonCost, on: T.self) else { return nil }
            do {
                let dependencies = NeutralDependencies(forHints: forHints)
                let node = NeutralNode(path: [], dependencies)
                try property.encode(to: node)
                let standard = try NeutralNode.Child.node(node).resolved(depth: 0)
                guard try standard == whole() else { continue }
                let own = try NeutralValue(encoding: property, dependencies: dependencies)
                if !isEquivalent(own, standard) { return type(of: property) }
            } catch {
                // A property that lacks one of the forms cannot have been mistaken for the other.
                continue
            }
        }
        return nil
    }

    private static func isEquivalent(_ first: NeutralValue, _ second: NeutralValue) -> Bool {
        guard case .map(let left) = first, case .map(let right) = second else { return first == second }
        return Set(left.map(\.key)) == Set(right.map(\.key))
    }

    /// The stored properties for which the encoder has a form of its own, also in inner wrappers.
    private static func specialProperties(of value: Any, depth: Int) -> [any Encodable] {
        let mirror = Mirror(reflecting: value)
        let style = mirror.displayStyle
        guard depth <= Limits.wrapperDepthMax, style != .collection, style != .set, style != .dictionary
        else { return [] }
        var found: [any Encodable] = []
        for child in mirror.children.prefix(Limits.wrapperPropertiesMax) {
            let kind: Any.Type = type(of: child.value)
            let isRange = kind is any IntegerRange.Type
            if isRange || kind is any NeutralRepresentable.Type || kind is any EncodableDictionary.Type {
                if let property = child.value as? any Encodable { found.append(property) }
            } else if kind is any Encodable.Type {
                found += specialProperties(of: child.value, depth: depth + 1)
            }
        }
        return found
    }

    /// Returns false if the type has no checks left.
    private static func spend(_ count: Int, on type: Any.Type) -> Bool {
        let key = ObjectIdentifier(type)
        if lastSettled.load(ordering: .relaxed) == key { return false }
        return state.withLock { state in
            guard state.warn != nil else { return false }
            let spent = state.checks[key] ?? 0
            guard spent < Limits.wrapperChecksMax else {
                lastSettled.store(key, ordering: .relaxed)
                return false
            }
            state.checks[key] = spent + count
            return true
        }
    }

    private static func warn(of type: Any.Type, _ text: String) {
        let warn = state.withLock { state in
            state.checks.updateValue(.max, forKey: ObjectIdentifier(type)) == .max ? nil : state.warn
        }
        warn?(text)
    }
}
