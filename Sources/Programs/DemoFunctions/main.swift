import Foundation
import Isthmus

// The Swift parts of examples/stdlib-report and examples/ml-pipeline. This executable registers functions for
// a cluster. Other command line arguments run the report's pipeline as a Swift client, or without a cluster.

switch CommandLine.arguments.dropFirst().first {
case "report": await ReportCommand.run()
case "lexical": LexicalCommand.run()
default:
    var registry = TaskRegistry()
    registry.register("lexical") { (path: String) in try LexicalReport(path: path) }
    registry.register("edgeHistograms") { (images: NDArray, cell: Int, directions: Int) throws -> NDArray in
        try DigitFeatures.histograms(images, cell: cell, directions: directions)
    }
    await registry.main()
}
