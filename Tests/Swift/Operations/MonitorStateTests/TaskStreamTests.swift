import MonitorState
import TaskModel
import TestTraits
import Testing

private func bar(_ sequence: Int64, end: Microseconds, ran: Microseconds, hasFailed: Bool = false)
    -> StreamBar
{
    let task = TaskID(session: SessionID(1), sequence: UInt64(sequence))
    return StreamBar(task, function: 0, end: end, ran: ran, hasFailed: hasFailed)
}

@Suite(.clockless) struct TaskStreamTests {
    @Test func aFloodKeepsItsTotalsItsFailureAndItsLongTask() {
        var stream = TaskStream()
        let worker = stream.lanes(of: SessionID(1))
        stream.add(bar(0, end: .second, ran: .second), to: worker)
        for task in Int64(1)...250_000 {
            stream.add(bar(task, end: .second + task * 20, ran: 10, hasFailed: task == 77), to: worker)
        }
        #expect(stream.barCount <= Limits.streamBarsMax)
        let bars = worker.bars(in: 0...Microseconds.hour, resolution: 50_000)[0].ended
        #expect(bars.count < 250)
        #expect(bars.map(\.count).reduce(0, +) == 250_001)
        #expect(bars.map(\.busy).reduce(0, +) == 3_500_000)
        #expect(bars.filter { $0.failed > 0 }.map(\.task.sequence) == [77])
        #expect(bars[0] == bar(0, end: .second, ran: .second))
    }

    @Test func outcomesThatArriveTogetherShareTheSlots() {
        var stream = TaskStream()
        let worker = stream.lanes(of: SessionID(1))
        worker.slots = 2
        for task in Int64(1)...100 { stream.add(bar(task, end: .second, ran: 100), to: worker) }
        let lanes = worker.bars(in: 0...Microseconds.hour, resolution: 0).map(\.ended)
        #expect(lanes.map(\.count) == [50, 50])
        #expect(lanes.allSatisfy { zip($0, $0.dropFirst()).allSatisfy { $0.end <= $1.start } })
    }

    @Test func aRunningTaskGetsALaneThatIsFree() {
        var stream = TaskStream()
        let worker = stream.lanes(of: SessionID(1))
        worker.slots = 2
        stream.add(bar(1, end: 5 * .second, ran: .second), to: worker)
        let running = bar(2, end: 6 * .second, ran: 5 * .second)
        #expect(
            worker.bars(in: 0...Microseconds.hour, resolution: 0, running: [running]).map(\.running) == [
                [], [running],
            ])
    }

    @Test(arguments: [false, true]) func aLateOutcomeBesideALongTaskAddsNoLane(hasEnded: Bool) {
        var stream = TaskStream()
        let worker = stream.lanes(of: SessionID(1))
        worker.slots = 2
        stream.add(bar(1, end: 2 * .second + 50, ran: .second), to: worker)
        stream.add(bar(2, end: 3 * .second, ran: .second), to: worker)
        let long = bar(3, end: 4 * .second, ran: 3 * .second)
        if hasEnded { stream.add(long, to: worker) }
        let lanes = worker.bars(in: 0...Microseconds.hour, resolution: 0, running: hasEnded ? [] : [long])
        #expect(lanes.map { ($0.ended + $0.running).map(\.task.sequence) } == [[3], [1, 2]])
    }

    @Test func aSpareLaneIsNotShownAsAnIdleSlot() {
        var stream = TaskStream()
        let worker = stream.lanes(of: SessionID(1))
        stream.add(bar(1, end: 2 * .second, ran: .second), to: worker)
        stream.add(bar(2, end: 9 * .second, ran: 8 * .second), to: worker)
        #expect(worker.bars(in: 0...Microseconds.hour, resolution: 0).count == 2)
        #expect(worker.bars(in: (5 * Microseconds.second)...Microseconds.hour, resolution: 0).count == 1)
    }

    @Test func workersThatComeAndGoAreForgotten() {
        var stream = TaskStream()
        for number in Int64(1)...3_000 {
            stream.add(bar(number, end: number, ran: 1), to: stream.lanes(of: SessionID(UInt64(number))))
        }
        stream.tidy(connected: [SessionID(1)], now: .second)
        #expect(stream.workers.count == Limits.streamLanesMax / 2)
        #expect([1, 2, 3_000].map { stream.workers[SessionID($0)] != nil } == [true, false, true])
    }
}
