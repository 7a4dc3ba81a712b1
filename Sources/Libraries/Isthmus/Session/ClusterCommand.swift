package import Logging

/// How an embedded cluster is started: a program that takes the arguments of `isthmus up`.
package struct ClusterCommand: Sendable {
    /// What the client wants of the cluster, as far as that decides how it is started.
    package struct Needs: Sendable {
        package let python: String?
        /// The text of a `PackageRequest`, if the client has one.
        package let packages: String?
        /// The arguments of `makeEmbedded` that are given, and that only the whole `isthmus` serves.
        package let operations: [String]
        package let logger: Logger?
    }

    /// Set before `main` in a program that links IsthmusEmbedded, which this module must not depend on.
    package static let builtIn = ClientMutex<(@Sendable (Needs) async throws -> ClusterCommand)?>(nil)

    let words: [String]
    /// In addition to the variables of this process.
    let environment: [String: String]

    package init(_ words: [String], environment: [String: String] = [:]) {
        (self.words, self.environment) = (words, environment)
    }

    /// An executable that was named comes first, then this program, then an installation.
    static func find(binary: String?, for needs: Needs) async throws -> ClusterCommand {
        if let binary { return ClusterCommand([binary]) }
        if Installation.namedBinary == nil, let prepare = builtIn.withLock({ $0 }) {
            return try await prepare(needs)
        }
        return ClusterCommand([try await Installation.findBinary(python: needs.python)])
    }
}
