import TaskModel
import WorkerCore

/// How large the next result of each function may be, by its row. A size is only known when the result
/// exists, so room is reserved for what the function has returned before.
struct ResultSizes {
    private var sizes: [Int] = []

    /// 0 unless it is likely to be an object.
    func expected(of function: FunctionRow) -> Int { function < sizes.count ? sizes[Int(function)] : 0 }

    /// A larger result counts at once, and smaller ones slowly, since one function may return both.
    /// - Parameter bytes: 0 for a result that is no object.
    mutating func learn(_ bytes: Int, of function: FunctionRow, objectBytesMin: Int) {
        let size = max(bytes, expected(of: function) / 8 * 7)
        if size == 0, function >= sizes.count { return }
        while function >= sizes.count { sizes.append(0) }
        sizes[Int(function)] = size > objectBytesMin ? size : 0
    }

    mutating func forget(_ function: FunctionRow) {
        if function < sizes.count { sizes[Int(function)] = 0 }
    }
}
