/// The executor of a program that brings its own, in place of that of an installation.
package struct BuiltInExecutor: Sendable {
    /// A program, and the arguments with which it behaves as `isthmus-executor`.
    let command: [String]
    /// The same for `isthmus`.
    let cluster: [String]
    /// The folder of the package `isthmus_bridge`.
    let bridge: String

    package init(command: [String], cluster: [String], bridge: String) {
        (self.command, self.cluster, self.bridge) = (command, cluster, bridge)
    }
}
