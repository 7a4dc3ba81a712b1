/// Fields that are converted from another value only to be written as JSON. A field that is nil is written as
/// `null`, whereas a struct would leave it out.
package struct JSONObject: Encodable, Sendable, ExpressibleByDictionaryLiteral {
    private struct Name: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    private let fields: [(String, (any Encodable & Sendable)?)]

    package init(dictionaryLiteral fields: (String, (any Encodable & Sendable)?)...) { self.fields = fields }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: Name.self)
        for (name, value) in fields {
            let key = Name(stringValue: name)
            if let value {
                try container.encode(value, forKey: key)
            } else {
                try container.encodeNil(forKey: key)
            }
        }
    }
}
