internal import FoundationEssentials
internal import HTTPTypes

/// A path with the arguments of its query.
struct Target: Hashable, Sendable {
    let path: String
    var arguments: [String: String] = [:]

    init(_ text: String) throws(Reply) {
        path = String(text.prefix { $0 != "?" })
        // Browsers and most libraries write a space as a plus.
        let query = text.drop { $0 != "?" }.split(separator: "+", omittingEmptySubsequences: false)
        guard let parts = URLComponents(string: "/" + query.joined(separator: "%20")) else {
            throw Reply(.badRequest, error: "the query is not valid; percent-encode its values")
        }
        for item in parts.queryItems ?? [] where !item.name.isEmpty {
            guard arguments.updateValue(item.value ?? "", forKey: item.name) == nil else {
                throw Reply(.badRequest, error: "the argument \"\(item.name.prefix(80))\" is given twice")
            }
        }
    }
}
