/// The Python function that gives an executor the code of a session.
package enum CodeSetupName {
    package static let importPath = "isthmus_bridge.runtime.shipping.sessions:set_up"

    /// A definition of it begins with one of these. Stored sessions may have the second.
    package static let prefixes = ["isthmus_bridge.runtime.shipping.", "isthmus_bridge.shipping."]

    package static func matches(_ name: String) -> Bool { prefixes.contains { name.hasPrefix($0) } }
}
