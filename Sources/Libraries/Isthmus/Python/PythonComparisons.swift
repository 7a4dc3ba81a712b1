// A comparison gives an object, such as the mask of an array. Where Swift needs a `Bool`, it gives its truth.

extension PythonObject {
    /// Python's `==`.
    public static func == (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("eq", [left, right])
    }

    /// Python's `==` as a condition.
    @_disfavoredOverload public static func == (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("eq", [left, right]).isTruthy()
    }

    /// Python's `!=`.
    public static func != (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("ne", [left, right])
    }

    /// Python's `!=` as a condition.
    @_disfavoredOverload public static func != (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("ne", [left, right]).isTruthy()
    }

    /// Python's `<`.
    public static func < (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("lt", [left, right])
    }

    /// Python's `<`, with a Swift number on the left.
    public static func < (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("lt", [left, right])
    }

    /// Python's `<` as a condition.
    @_disfavoredOverload public static func < (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("lt", [left, right]).isTruthy()
    }

    /// Python's `<=`.
    public static func <= (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("le", [left, right])
    }

    /// Python's `<=`, with a Swift number on the left.
    public static func <= (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("le", [left, right])
    }

    /// Python's `<=` as a condition.
    @_disfavoredOverload public static func <= (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("le", [left, right]).isTruthy()
    }

    /// Python's `>`.
    public static func > (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("gt", [left, right])
    }

    /// Python's `>`, with a Swift number on the left.
    public static func > (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("gt", [left, right])
    }

    /// Python's `>` as a condition.
    @_disfavoredOverload public static func > (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("gt", [left, right]).isTruthy()
    }

    /// Python's `>=`.
    public static func >= (left: Self, right: any Sendable) async throws -> Self {
        try await left.applyOperator("ge", [left, right])
    }

    /// Python's `>=`, with a Swift number on the left.
    public static func >= (left: any Numeric & Sendable, right: Self) async throws -> Self {
        try await right.applyOperator("ge", [left, right])
    }

    /// Python's `>=` as a condition.
    @_disfavoredOverload public static func >= (left: Self, right: any Sendable) async throws -> Bool {
        try await left.applyOperator("ge", [left, right]).isTruthy()
    }

    // Without these, Swift would compare an optional handle with nil, which is a constant. The second of each
    // pair has a wider type, so that it yields to the first but not to Swift's own.

    /// Python's `== None`.
    public static func == (left: Self, right: Never?) async throws -> Self {
        try await left.applyOperator("eq", [left, nil])
    }

    /// Python's `== None` as a condition.
    public static func == (left: Self, right: Never??) async throws -> Bool {
        try await left.applyOperator("eq", [left, nil]).isTruthy()
    }

    /// Python's `!= None`.
    public static func != (left: Self, right: Never?) async throws -> Self {
        try await left.applyOperator("ne", [left, nil])
    }

    /// Python's `!= None` as a condition.
    public static func != (left: Self, right: Never??) async throws -> Bool {
        try await left.applyOperator("ne", [left, nil]).isTruthy()
    }
}
