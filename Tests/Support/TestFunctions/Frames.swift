import Foundation
import Isthmus

private struct Sales: Codable, Sendable {
    var net: [Double]
    var city: [String?]
    var day: [CalendarDate]
}

func registerFrameFunctions(in registry: inout TaskRegistry) {
    registry.register("sameSales") { (sales: Sales) in sales }
    registry.register("sameTexts") { (texts: [[String]]) in texts }
    registry.register("sameTimes") { (times: [Date?]) in times }
    registry.register("nextDay") { (day: CalendarDate) in day.adding(days: 1) }
    registry.register("sameFrame") { (frame: DataFrame) in frame }
    registry.register("numbered") { (frame: DataFrame, name: String) throws -> DataFrame in
        var frame = frame
        try frame.set(name, to: Array(0..<frame.rowCount))
        return frame
    }
    registry.register("withTax") { (sales: DataFrame) throws -> DataFrame in
        var sales = sales
        try sales.set("gross", to: sales.column("net", of: Double.self).map { $0 * 1.5 })
        return sales
    }
}
