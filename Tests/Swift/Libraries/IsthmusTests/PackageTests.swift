import Foundation
import Isthmus
import TestTraits
import Testing

/// Python packages that workers install for a Swift client.
@Suite(.exclusive, .needs(.cluster)) struct PackageTests {
    private static let makeWheels = """
        import pathlib, runpy
        for version in "12": runpy.run_path(kit)["wheel"](pathlib.Path(folder), "small", version)
        """

    private static let compare = #"""
        import json, re, small
        from isthmus._tasks.shipping.packages import request
        from isthmus_bridge.runtime.shipping.sessions import tenants
        both = tenants.current.packages, request(packages, *project or [None], modules)
        swift, python = (json.loads(re.sub(r'("changed"|"refresh"):\d+', r"\1:0", one)) for one in both)
        assert (swift, small.__version__) == (python, "1"), both
        """#

    @Test(.needs(.packages("uv")))
    func `Two clients have their own versions, and a third the resolver's words`() async throws {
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
        let binary = try Build.binary ?? Build.product("isthmus")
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
        try await compareRequests(at: newest.address, in: folder)
        for client in [none, older, plain, newest] { await client.close() }
    }

    /// Python's requests are compared with uv itself, so Swift's have to be the same.
    private func compareRequests(at address: String, in folder: String) async throws {
        let files = [
            "w/pyproject.toml": "[tool.uv.workspace] # it's\nmembers = [\n'a*/s', # ]\n\"\\u006cibs/**/c\"]",
            "w/uv.toml": "\u{FEFF}no-index = true\r\nfind-links = ['..']\r\n",
            "w/apps/s/pyproject.toml": "project = {name = 's', dependencies = ['c']}\n"
                + "tool.uv.sources.c.workspace = true",
            "w/libs/a b/c/pyproject.toml": "project = {name = 'c', dependencies = ['small']}\n"
                + "tool.uv.sources.small.path = '../../../../small-1-py3-none-any.whl'",
            "w/libs/a b/c/c.py": "", "w/all.txt": "# all\n-c \\\n  pins.in # why\n\nsmall\n-f ..",
            "w/MORE.TXT": "-c pi\\\r\nns.in\r\nsmall==1.\\\r\n0\r\n-f ..",
        ]
        for (name, text) in files {
            let file = URL(filePath: "\(folder)/\(name)")
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(text.utf8).write(to: file)
        }
        try "small<2\r\n".write(toFile: folder + "/w/pins.in", atomically: false, encoding: .utf16)
        let modules = [folder + "/w/libs/a b/c/c.py"]
        let cases: [([String], [String])] = [
            ([], [folder + "/w/apps/s"]), ([folder + "/w/all.txt", "--refresh"], []),
            (["# one", "", "small @ file://\(folder)/%73mall-1-py3-none-any.whl ; os_name != 'nt' # x"], []),
            (["--no-index --find-links '\(folder)/w/libs/a b'  -f \(folder)", "small==1"], []),
            ([folder + "/w/MORE.TXT", "sm\\", "all==1.\\", "0", "--no-index\\", "--pre"], []),
            ([], [folder + "/w/MORE.TXT"]),
        ]
        for (packages, project) in cases {
            let client = try await Client(
                connecting: address, pythonModules: modules, packages: packages, project: project.first)
            let names = ["packages": packages, "project": project, "modules": modules]
            _ = try await client.submit(.python("builtins:exec"), Self.compare, names, as: Int?.self).value
            await client.close()
        }
    }

    @Test(arguments: ["", "--no-deps", "a\n-r b", "a b", "dist/a.whl"])
    func `What is no requirement is refused`(text: String) async {
        let error = await #expect(throws: IsthmusError.self) {
            try await Client.makeEmbedded(packages: [text])
        }
        #expect(error?.description.contains("is no requirement") == true)
    }
}
