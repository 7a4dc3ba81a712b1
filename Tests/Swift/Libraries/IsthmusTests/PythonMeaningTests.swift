import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Runs a program in Python and through handles, each on a new module, and compares their lists `log`.
///
/// - Parameter program: the body of an `async def`.
func bothWays(
    _ definitions: String, _ program: String, sourceLocation: SourceLocation = #_sourceLocation,
    _ ported: (_ module: PythonObject, _ note: PythonObject) async throws -> Void
) async throws {
    let start = "import asyncio\nlog = []\ndef note(*all): log.extend(map(repr, all))\n\(definitions)\n"
    let body = program.split(separator: "\n").map { " \($0)\n" }.joined()
    let whole = TaskFunction.python(source: "\(start)async def main():\n\(body) return log", name: "main")
    let expected = try await SharedCluster.client.submit(whole, as: [String].self).value
    let module = try await PythonInterpreter.shared.makeModule(start)
    try await ported(module, module.note)
    #expect(!expected.isEmpty, sourceLocation: sourceLocation)
    #expect(try await module.log.value(as: [String].self) == expected, sourceLocation: sourceLocation)
}

/// A line through handles does what the same line does in Python.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonMeaningTests {
    @Test(.needs(.packages("numpy", "pandas")))
    func `Numbers, orders and spread arguments arrive unchanged`() async throws {
        try await bothWays(
            """
            import numpy as np, pandas as pd, zlib
            def hinted(a: float, b: tuple[float, ...] | str, c: bytes, d: list[int]): note(a, b, c, d)
            def any(*args, **named): note(args, named)
            """,
            """
            hinted(7, (255, 0.5), b"\\1\\2", [1, 2])
            any({"z": [5, 6], "a": None, "m": 1}, k=[{"y": 1, "b": 2.5}])
            note(pd.DataFrame({"z": [5, 6], "a": 1, "m": 2}, index=[5, 6]))
            note(np.array([1, 2]).shape, np.array([[1, 2]]).shape, zlib.crc32(b"\\1\\2"), b"\\1\\2")
            any(0, *[5, 6], z=1, **{"y": 2, "b": 3}, a=4)
            """
        ) { module, note in
            let (bytes, column) = ([1, 2] as [UInt8], [5, 6])
            try await module.hinted(7, (255, 0.5), bytes, bytes)
            try await module.any(["z": column, "a": nil, "m": 1], k: [["y": 1, "b": 2.5]])
            try await note(module.pd.DataFrame(["z": column, "a": 1, "m": 2], index: column))
            try await note(
                module.np.array(bytes).shape, module.np.array([bytes]).shape, module.zlib.crc32(bytes),
                Data(bytes))
            let named = try await PythonInterpreter.shared.makeObject(["y": 2, "b": 3])
            try await module.any(0, PythonStarred(column), z: 1, PythonKeywords(named), a: 4)
            #expect(
                await failureText { try await module.any(y: 1, PythonKeywords(named)) }.contains("multiple"))
        }
    }

    @Test func `An attribute is read once, at its place in the program`() async throws {
        try await bothWays(
            """
            class Settings:
                level = reads = 1
                @property
                def counted(self): self.reads += 1; return self.reads
                def raised(self): self.level += 1
            s = Settings()
            """,
            """
            old, once = s.level, s.counted
            s.level = 2
            s.level = old
            note(s.level, s.raised(), s.level, once, once)
            """
        ) { module, note in
            let (old, once, missing) = (module.s.level, module.s.counted, module.s.missing.deeper)
            try await Task.detached { try await module.s.setAttribute("level", to: 2) }.value
            try await module.s.setAttribute("level", to: old)
            try await note(module.s.level, module.s.raised(), module.s.level, once, once)
            #expect(await failureText { try await note(missing) }.contains("'missing'"))
        }
    }

    @Test(.needs(.packages("numpy"))) func `Operators are those of Python`() async throws {
        try await bothWays(
            "import numpy as np",
            """
            a = alias = np.arange(6).reshape(2, 3)
            a += 1
            a[..., 0] = -3
            note(alias[(a > 2) & (a % 2 == 0) | (0 >= a)], a[..., 1], a[1, ..., None], bool(a.sum() != 0))
            note(a != None, a.sort() == None)
            """
        ) { module, note in
            var a = try await module.np.arange(6).reshape(2, 3)
            let alias = a
            try await a += 1
            try await a.setItem(..., 0, to: -3)
            let chosen = try await alias[(a > 2) & (a % 2 == 0) | (0 >= a)]
            let isNonzero: Bool = try await a.sum() != 0
            try await note(chosen, a[..., 1], a[1, ..., nil], isNonzero)
            let isNone: Bool = try await a.sort() == nil
            try await note(a != nil, isNone)
            #expect("\([a, a.shape, module])" == "[<numpy.ndarray>, <numpy.ndarray>.shape, <module sample>]")
        }
    }

    @Test func `Closures have signatures, and are methods`() async throws {
        try await bothWays(
            "import html.parser, inspect",
            """
            f = lambda x, a, b: x * (a + b)
            note(inspect.signature(f), f([0], b=1, a=2))
            class Tags(html.parser.HTMLParser):
                def handle_starttag(self, tag, attributes): note(self.getpos(), tag)
            Tags().feed("<a><b>")
            Tags().feed("<c>")
            """
        ) { module, note in
            let python = try await PythonInterpreter.shared
            let mixed = PythonFunction { (x: PythonObject, a: Int, b: Int) in try await x * (a + b) }
            let function = try await python.makeObject(mixed.withParameters("x", "a", "b"))
            try await note(module.inspect.signature(function), function([0], b: 1, a: 2))
            let method = PythonFunction { this, tag, _ in try await note(this.getpos(), tag) }
            let base = module.html.parser.HTMLParser
            try await python.makeClass("Tags", bases: [base], members: ["handle_starttag": method])().feed(
                "<a><b>")
            try await python.type("Tags", python.tuple([base]), ["handle_starttag": method])().feed("<c>")
        }
    }

    @Test func `Reading ahead cannot be noticed`() async throws {
        try await bothWays(
            "rows = [[n] for n in range(40)]",
            """
            for row in rows:
                if row[0] == 33: row.append(0); note(row); rows[34][0] = 70; del rows[35]; rows.append([80])
                elif row[0] > 33: note(row)
            """
        ) { module, note in
            for try await row in module.rows {
                let first = try await row.value(as: [Int].self)[0]
                if first == 33 {
                    try await row.append(0)
                    try await module.rows[34].setItem(0, to: 70)
                    try await module.rows.deleteItem(35)
                    try await module.rows.append([80])
                }
                if first >= 33 { try await note(row.value(as: [Int].self)) }
            }
        }
    }

    @Test func `A loop over a list takes few round trips`() async throws {
        let client = try await SharedCluster.client
        let python = client.makeInterpreter()
        let others = try await client.actors().map(\.actor.id)
        let began = ContinuousClock.now
        var sum = 0
        for try await row in try await python.eval("[{'n': n} for n in range(1000)]") {
            sum += try await row.value(as: [String: Int].self)["n"] ?? 0
        }
        #expect(sum == 499_500)
        let statuses = try await client.actors().filter { !others.contains($0.actor.id) }
        // However slow the loop is, the rows that it has dropped are released by one call every 20 ms.
        let releases = Int((ContinuousClock.now - began) / Duration.milliseconds(20))
        #expect(statuses.count == 1 && Int(statuses[0].endedCalls) < 100 + releases)
        await python.close()
    }

    @Test(.needs(.packages("pandas"))) func `Collections and rows of any class are decoded`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import os, sqlite3, pandas as pd, weakref
            database = sqlite3.connect(":memory:")
            database.row_factory = sqlite3.Row
            frame = pd.DataFrame({"a": [1], "b": ["x"]}, index=pd.to_datetime(["2020-01-01"]))
            rows = [database.execute("select 1 a, 'x' b").fetchone(), *frame.itertuples()]
            numbers = range(2)
            database.close()
            """)
        struct Row: Decodable, Equatable {
            var a = 1
            var b = "x"
        }
        #expect(try await module.rows.value() == [Row(), Row()])
        #expect(try await module.os.environ.value(as: [String: String].self)["PATH"] != nil)
        #expect(try await module.numbers.value() == [0, 1])
        #expect(
            await failureText { _ = try await module.numbers.value(as: Range<Int>.self) }.contains("[Int]"))
    }
}
