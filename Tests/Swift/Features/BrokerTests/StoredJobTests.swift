import Services
import TaskModel
import TestTraits
import Testing
import Wire

@Suite(.clockless) struct StoredJobTests {
    @Test func eachFieldOfAJobKeepsItsPosition() throws {
        let rig = HostRig(now: 1_000)
        let rules: [String: NeutralValue] = [
            "delay_us": .int(11), "keep_us": .int(12), "rate": .string("rate"), "rate_count": .int(13),
            "rate_period_us": .int(14), "key": .string("key"), "key_hold_us": .int(15),
            "limit": .string("limit"), "limit_count": .int(16),
        ]
        try rig.enqueue("first", of: "1@shop", ["delay_us": .int(99)])
        try rig.enqueue("second", of: "1@shop", rules)
        for _ in 0..<2 {
            let jobs = rig.lasting.filter { $0.kind == "job" }
            #expect(Array(jobs[0].numbers[4...7]) == [3_600_000_000, 0, 0, 1_209_600_000_000])
            #expect(jobs[1].numbers == [3, 2, 1_000, 1_011, 12, 13, 14, 12, 1, 15, 16])
            #expect(jobs[1].texts == ["key", "f", "1@shop", "rate", "shop:f", "limit"])
            try rig.failOver(after: 0)
        }
    }
}
