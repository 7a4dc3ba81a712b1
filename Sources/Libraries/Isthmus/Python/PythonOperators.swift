import Wire

extension PythonObject {
    /// A binary operator of Python. The raw value is its name in the module `operator`.
    public enum BinaryOperator: String, Sendable {
        case add
        case subtract = "sub"
        case multiply = "mul"
        case divide = "truediv"
        case floorDivide = "floordiv"
        case remainder = "mod"
        case power = "pow"
        case matrixMultiply = "matmul"
        case bitwiseAnd = "and_"
        case bitwiseOr = "or_"
        case bitwiseXor = "xor"
        case shiftLeft = "lshift"
        case shiftRight = "rshift"
        case equal = "eq"
        case notEqual = "ne"
        case less = "lt"
        case lessOrEqual = "le"
        case greater = "gt"
        case greaterOrEqual = "ge"
    }

    /// Applies an operator with this object on its left: `prices.applying(.greater, 10)`.
    nonisolated(nonsending) public func applying(
        _ operation: BinaryOperator, _ right: Any?
    ) async throws -> PythonObject {
        try await applyOperator(operation.rawValue, [self, right])
    }

    nonisolated(nonsending) func applyOperator(
        _ name: String, _ operands: [Any?]
    ) async throws -> PythonObject {
        try await perform(.verb("apply"), [name] + operands).object()
    }

    /// `len(object)`
    nonisolated(nonsending) public func elementCount() async throws -> Int {
        try await perform(.verb("length"), [self], [], .wantsValue).value()
    }

    /// `repr(object)`
    nonisolated(nonsending) public func repr() async throws -> String {
        try await perform(.verb("represent"), [self], [], .wantsValue).value()
    }

    /// `bool(object)`
    nonisolated(nonsending) public func isTruthy() async throws -> Bool {
        if case .bool(let flag)? = smallValue { return flag }
        return try await applyOperator("truth", [self]).value()
    }

    /// `object is None`
    nonisolated(nonsending) public func isNone() async throws -> Bool {
        try await resolved().smallValue == .null
    }

    /// `element in object`
    nonisolated(nonsending) public func hasElement(_ element: Any?) async throws -> Bool {
        try await applyOperator("contains", [self, element]).value()
    }

    /// `bool(object == other)`
    nonisolated(nonsending) public func isEqual(to other: Any?) async throws -> Bool {
        try await applying(.equal, other).isTruthy()
    }

    /// `object is other`. Objects of different interpreters are never identical.
    nonisolated(nonsending) public func isIdentical(to other: PythonObject) async throws -> Bool {
        guard try await owningProcess() === other.owningProcess() else { return false }
        return try await applyOperator("is_", [self, other]).value()
    }

    /// Python's unary `-`.
    public static prefix func - (operand: Self) async throws -> Self {
        try await operand.applyOperator("neg", [operand])
    }

    /// Python's unary `~`.
    public static prefix func ~ (operand: Self) async throws -> Self {
        try await operand.applyOperator("invert", [operand])
    }

    /// Python's `+`.
    public static func + (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("add", [left, right])
    }

    /// Python's `+`, with a Swift number on the left.
    public static func + (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("add", [left, right])
    }

    /// Python's `-`.
    public static func - (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("sub", [left, right])
    }

    /// Python's `-`, with a Swift number on the left.
    public static func - (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("sub", [left, right])
    }

    /// Python's `*`.
    public static func * (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("mul", [left, right])
    }

    /// Python's `*`, with a Swift number on the left.
    public static func * (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("mul", [left, right])
    }

    /// Python's `/`.
    public static func / (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("truediv", [left, right])
    }

    /// Python's `/`, with a Swift number on the left.
    public static func / (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("truediv", [left, right])
    }

    /// Python's `%`.
    public static func % (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("mod", [left, right])
    }

    /// Python's `%`, with a Swift number on the left.
    public static func % (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("mod", [left, right])
    }

    /// Python's `&`.
    public static func & (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("and_", [left, right])
    }

    /// Python's `&`, with a Swift number on the left.
    public static func & (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("and_", [left, right])
    }

    /// Python's `|`.
    public static func | (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("or_", [left, right])
    }

    /// Python's `|`, with a Swift number on the left.
    public static func | (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("or_", [left, right])
    }

    /// Python's `^`.
    public static func ^ (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("xor", [left, right])
    }

    /// Python's `^`, with a Swift number on the left.
    public static func ^ (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("xor", [left, right])
    }

    /// Python's `<<`.
    public static func << (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("lshift", [left, right])
    }

    /// Python's `>>`.
    public static func >> (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("rshift", [left, right])
    }

    /// Python's `+=`, which changes a mutable object in place.
    public static func += (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("iadd", [left, right])
    }

    /// Python's `-=`, which changes a mutable object in place.
    public static func -= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("isub", [left, right])
    }

    /// Python's `*=`, which changes a mutable object in place.
    public static func *= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("imul", [left, right])
    }

    /// Python's `/=`, which changes a mutable object in place.
    public static func /= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("itruediv", [left, right])
    }

    /// Python's `%=`, which changes a mutable object in place.
    public static func %= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("imod", [left, right])
    }

    /// Python's `&=`, which changes a mutable object in place.
    public static func &= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("iand", [left, right])
    }

    /// Python's `|=`, which changes a mutable object in place.
    public static func |= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("ior", [left, right])
    }

    /// Python's `^=`, which changes a mutable object in place.
    public static func ^= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("ixor", [left, right])
    }

    /// Python's `<<=`, which changes a mutable object in place.
    public static func <<= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("ilshift", [left, right])
    }

    /// Python's `>>=`, which changes a mutable object in place.
    public static func >>= (left: inout Self, right: any Sendable) async throws {
        left = try await left.applyOperator("irshift", [left, right])
    }
}
