import SchedulerCore
import TestTraits
import Testing

/// Events and actions are copied millions of times, and millions of tasks may be waiting.
@Suite(.clockless) struct SizeTests {
    @Test func eventsAndActionsAreSmall() {
        #expect(MemoryLayout<Action>.stride <= 24)
        #expect(MemoryLayout<Event>.stride <= 32)
        #expect(MemoryLayout<AttemptReport>.stride <= 32)
    }

    @Test func aTaskTakesLessThanAHundredAndTwentyBytes() {
        #expect(Scheduler.bytesPerTask <= 120)
    }
}
