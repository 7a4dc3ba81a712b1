package import ArgumentParser
internal import LocalCluster
internal import TaskModel

/// `isthmus version`
package struct Version: ParsableCommand {
    package static let configuration = CommandConfiguration(abstract: "Print the version.")

    @Flag(help: "Print JSON.") var json = false

    package init() {}

    package func run() throws {
        if json { return try JSONOutput.show(VersionReport(version: ProductVersion.text)) }
        try Screen.show("isthmus \(ProductVersion.text)\n")
    }
}

/// The output of `--json`.
struct VersionReport: Encodable {
    let version: String
}
