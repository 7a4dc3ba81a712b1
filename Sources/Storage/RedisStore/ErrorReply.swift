/// An error that Redis has replied. Only its beginning says what it means: the rest may quote names of keys.
package struct ErrorReply {
    /// Such as `NOREPLICAS`, also if a command in a script has failed with it.
    package let code: String

    /// Errors that Redis gives the general code `ERR`, by their first words.
    private static let uncoded = [
        "max number of clients": "MAXCLIENTS", "Invalid stream ID": "STREAMID",
        "Protocol error: unauthenticated": "NOAUTH", "The user executing the script": "NOPERM",
        "ACL failure in script": "NOPERM",
    ]
    private static let passing: Set = [
        "BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MAXCLIENTS", "MISCONF", "NOREPLICAS", "READONLY",
        "TRYAGAIN", "UNBLOCKED",
    ]

    package init(_ text: String) {
        // Redis 6 puts the place in the script first.
        let place = #/ERR Error running script \(call to \w+\): (?:@?user_script: ?\d+: )*-?/#
        let rest = text.trimmingPrefix(place).trimmingPrefix("ERR ")
        code = Self.uncoded.first { rest.hasPrefix($0.key) }?.value ?? String(rest.prefix { $0 != " " })
    }

    /// Whether the same command may succeed later, though nothing is changed on this side.
    package var isPassing: Bool { Self.passing.contains(code) }
}
