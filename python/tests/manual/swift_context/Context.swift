// The names that the manual's examples use without declaring them. Only the reader's own variables, types and
// functions belong here, never a part of the API of Isthmus. Nothing is run, so only the types matter.

import Foundation
import Hummingbird
import IsthmusEmbedded
import IsthmusGraph

/// For the examples without a `router`.
enum ClientContext {
    struct Job: Codable { var order: Int }
    struct Model: Codable {}
    struct Order: Codable {}
    struct Receipt: Codable {}
    struct Tariff: Codable {}
    struct Trip: Codable {}

    @MainActor static var registry = TaskRegistry()
    static var client: Client { fatalError() }
    static var graph: Graph<String> { fatalError() }
    static var line: Shop.Line { fatalError() }
    static var model: PythonObject { fatalError() }
    static var python: PythonInterpreter { fatalError() }
    static var shop: Shop { fatalError() }

    static let address = ""
    static let entry = ""
    static let order = Order()
    static let paths = [""]
    static let prompt = ""
    static let source = ""
    static let target = ""

    static func load() throws -> Model { Model() }
    static func read(_ table: String) async throws -> [String] { [] }
    static func ship(_ job: Job) async throws {}
    static func write(_ entry: String, token: some BinaryInteger) async throws {}
}

/// For the examples with a `router` and the guide to servers, in which `python` is the service instead of an
/// interpreter.
enum ServerContext {
    static var classifier: ActorPool<Shop.Classifier> { fatalError() }
    static var python: IsthmusService { fatalError() }
    static var router: Router<BasicRequestContext> { fatalError() }
}

extension Bundle {
    /// SwiftPM generates this for a target with resources.
    static var module: Bundle { .main }
}
