import Foundation
import Isthmus
import Testing

/// Python packages that workers install for a Swift client.
@Suite struct PackageTests {
    private static let makeWheels = """
        import pathlib, runpy
        for version in "12": runpy.run_path(kit)["wheel"](pathlib.Path(folder), "small", version)
        """

    @Test func `Two clients have their own versions, and a third the resolver's words`() async throws {
        let folder = NSTemporaryDirectory() + "/isthmus-test-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try """
        [project]
        name = "shop"
        dependencies = ["small"]
        [tool.uv]
        no-index = true
        find-links = ["."]
        """.write(toFile: folder + "/pyproject.toml", atomically: false, encoding: .utf8)
        let binary = Build.binary ?? Build.repository.appending(path: ".build/release/isthmus").path
        let script = "#!/bin/sh\nXDG_CACHE_HOME='\(folder)' exec '\(binary)' \"$@\"\n"
        try script.write(toFile: folder + "/wrapper", atomically: false, encoding: .utf8)
        try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: folder + "/wrapper")
        let newest = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: folder + "/wrapper", project: folder)
        let plain = try await Client(connecting: newest.address)
        let kit = Build.repository.appending(path: "Tests/kit/wheels.py").path
        let names = ["kit": kit, "folder": folder]
        _ = try await plain.submit(.python("builtins:exec"), Self.makeWheels, names, as: Int?.self).value
        let older = try await Client(connecting: newest.address, packages: ["small<2"], project: folder)
        let none = try await Client(connecting: newest.address, packages: ["small==3"], project: folder)
        func version(_ client: Client) async throws -> String {
            try await client.submit(.python("importlib.metadata:version"), "small", as: String.self).value
        }
        #expect(try await [version(newest), version(older)] == ["2", "1"])
        let error = await #expect(throws: IsthmusError.self) { try await version(none) }
        #expect(error?.description.contains("small==3") == true)
        for client in [none, older, plain, newest] { await client.close() }
    }

    @Test(arguments: ["", "--no-deps", "a\n-r b", "a b", "dist/a.whl"])
    func `What is no requirement is refused`(text: String) async {
        let error = await #expect(throws: IsthmusError.self) {
            try await Client.makeEmbedded(packages: [text])
        }
        #expect(error?.description.contains("is no requirement") == true)
    }
}
