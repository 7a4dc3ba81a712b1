import RedisStore
import TaskModel
import TestTraits
import Testing

/// The two parsers: URLs and replies.
@Suite(.exclusive) struct RedisTextTests {
    private func settings(_ url: String) throws(RedisSettingsError) -> RedisSettings {
        try RedisSettings(url: url, password: "sesame", lease: .seconds(2), holder: "test")
    }

    @Test(arguments: [
        ("redis://db", "redis://db:6379/0?cluster=default"),
        ("redis://[::1]:7/3?wait=2&cluster=a.b", "redis://[::1]:7/3?cluster=a.b&wait=2"),
        ("rediss://a%2Db@db:7/?ca=/ca.pem", "rediss://a-b@db:7/0?cluster=default"),
    ])
    func aURLIsRead(url: String, description: String) throws {
        #expect(try settings(url).description == description)
    }

    @Test(arguments: [
        ("redis://:secret@db", "ISTHMUS_REDIS_PASSWORD"),
        ("redis://ann:secret/?@db", "ISTHMUS_REDIS_PASSWORD"),
        ("redis://db?password=secret", "ISTHMUS_REDIS_PASSWORD"), ("http://db", "scheme"),
        ("redis://", "host"),
        ("redis://db:secret", "port"), ("redis://db/x", "database"), ("redis://db?cluster={a}", "cluster="),
        ("redis://db?wait=-1", "wait="), ("redis://db?ca=file", "rediss://"),
        ("redis://db?secret", "unknown"),
    ])
    func aWrongURLIsExplainedWithoutQuotingIt(url: String, hint: String) throws {
        let error = try #require(throws: RedisSettingsError.self) { try settings(url) }
        #expect(error.description.contains(hint))
        #expect(!error.description.contains("secret"))
    }

    @Test(arguments: [1, 2, 7, 100])
    func repliesAreReadFromPiecesOfAnySize(size: Int) throws {
        let bytes = Array("+OK\r\n-ERR no\r\n*4\r\n:-7\r\n$2\r\n\r\n\r\n*1\r\n$-1\r\n*0\r\n$0\r\n\r\n".utf8)
        var parser = RESPParser()
        var replies: [Reply] = []
        for start in stride(from: 0, to: bytes.count, by: size) {
            parser.feed(Array(bytes[start...].prefix(size)))
            while let reply = try parser.next() { replies.append(reply) }
        }
        let nested = Reply.array([.integer(-7), .bytes([13, 10]), .array([.null]), .array([])])
        #expect(replies == [.status("OK"), .error("ERR no"), nested, .bytes([])])
    }

    @Test(arguments: [
        "HTTP/1.1 400\r\n", "\r\n", ":x\r\n", ":1\rx", "$-2\r\n", "$1\r\nab\r\n", "$9223372036854775807\r\n",
        "*5000\r\n", String(repeating: "*1\r\n", count: RESPParser.depthMax + 1),
        String(repeating: "+", count: 5_000),
    ])
    func malformedRepliesAreRefused(text: String) {
        var parser = RESPParser()
        parser.feed(Array(text.utf8))
        #expect(throws: RESPError.self) { try parser.next() }
    }
}
