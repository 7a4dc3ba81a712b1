// The exception that functions raise, and the option `retry_on`, which names classes of exceptions.

import Wire

/// Which exceptions cause a retry.
enum RetryOn: CaseIterable, BitwiseCopyable {
    case everything, itsClass, itsBase, several, others

    /// The value of the option; nil if the task does not have it.
    var names: String? {
        switch self {
        case .everything: nil
        case .itsClass: "ZeroDivisionError"
        case .itsBase: "ArithmeticError"
        case .several: "OSError\nArithmeticError"
        case .others: "OSError"
        }
    }
}

enum RaisedException {
    /// The summary in an outcome, as an executor writes it.
    static let summary: [UInt8] = {
        let bases = ["ZeroDivisionError", "ArithmeticError", "Exception", "BaseException"]
        let pairs = [
            NeutralPair(.string("class"), .string(bases[0])),
            NeutralPair(.string("message"), .string("division by zero")),
            NeutralPair(.string("bases"), .array(bases.map { .string($0) })),
        ]
        do throws(NeutralError) {
            return try NeutralValue.map(pairs).encoded()
        } catch {
            preconditionFailure("a summary is a neutral value: \(error)")
        }
    }()
}
