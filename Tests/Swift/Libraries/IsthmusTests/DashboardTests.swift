import Isthmus
import TestTraits
import Testing

@Suite(.exclusive, .needs(.cluster)) struct DashboardTests {
    @Test func `An embedded cluster serves a dashboard on request`() async throws {
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, dashboard: true, binary: Build.binary)
        let status =
            "(u := __import__('urllib.request').request).build_opener(u.ProxyHandler({})).open(url).status"
        let url = client.dashboardURL.split(separator: "?").joined(separator: "metrics?")
        #expect(
            try await client.submit(.python("builtins:eval"), status, ["url": url], as: Int.self).value == 200
        )
        await client.close()
        #expect(try await SharedCluster.client.dashboardURL.isEmpty)
    }
}
