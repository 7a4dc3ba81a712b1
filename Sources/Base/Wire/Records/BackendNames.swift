/// The name of a backend by its number in outcomes (`backends`).
package struct BackendName: Hashable, Sendable {
    package var number: UInt8
    package var name: String

    package init(number: UInt8, name: String) {
        self.number = number
        self.name = name
    }
}

extension ByteReader {
    /// Reads the body of `backends`.
    @_lifetime(self: copy self)
    package mutating func backendNames() throws(WireError) -> [BackendName] {
        let count = Int(try uint8("number of backends"))
        var names: [BackendName] = []
        for _ in 0..<count {
            let number = try uint8("number of a backend")
            let length = Int(try uint8("length of a name"))
            names.append(BackendName(number: number, name: try string(length, "name of a backend")))
        }
        return names
    }
}

extension ByteWriter {
    /// Writes the body of `backends`. A name has at most 255 bytes.
    package mutating func backendNames(_ names: [BackendName]) {
        uint8(UInt8(names.count))
        for backend in names {
            uint8(backend.number)
            uint8(UInt8(backend.name.utf8.count))
            text(backend.name)
        }
    }
}
