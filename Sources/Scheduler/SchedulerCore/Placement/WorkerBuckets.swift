// Workers in buckets. Each bucket is a doubly linked list through a shared array of nodes, so a worker
// changes its bucket in O(1). New workers are added at the end, and the first worker is the one that has
// waited longest.

import TaskModel

typealias BucketRow = Row<WorkerBuckets.Bucket>

struct WorkerBuckets {
    struct Bucket: BitwiseCopyable {
        var head = WorkerRow.none
        var tail = WorkerRow.none
    }

    private struct Node: BitwiseCopyable {
        var bucket = BucketRow.none
        var next = WorkerRow.none
        var previous = WorkerRow.none
    }

    private var buckets: [Bucket] = []
    private var nodes: [Node] = []
    /// The number of workers that are in a bucket.
    private(set) var count = 0

    mutating func addBuckets(_ number: Int) {
        for _ in 0..<number { buckets.append(Bucket()) }
    }

    /// The worker that has been in the bucket for the longest time, or none.
    func first(_ bucket: BucketRow) -> WorkerRow { buckets[bucket].head }

    /// The next worker in the same bucket, or none.
    func next(_ worker: WorkerRow) -> WorkerRow { nodes[Int(worker)].next }

    /// The bucket of a worker, or none.
    func bucket(of worker: WorkerRow) -> BucketRow {
        worker < nodes.count ? nodes[Int(worker)].bucket : .none
    }

    mutating func move(_ worker: WorkerRow, to bucket: BucketRow) {
        while nodes.count <= Int(worker) { nodes.append(Node()) }
        let node = nodes[Int(worker)]
        if node.bucket != .none { unlink(node) }
        var entered = Node(bucket: bucket)
        if bucket != .none {
            entered.previous = buckets[bucket].tail
            if entered.previous == .none {
                buckets[bucket].head = worker
            } else {
                nodes[Int(entered.previous)].next = worker
            }
            buckets[bucket].tail = worker
            count += 1
        }
        nodes[Int(worker)] = entered
    }

    private mutating func unlink(_ node: Node) {
        if node.previous == .none {
            buckets[node.bucket].head = node.next
        } else {
            nodes[Int(node.previous)].next = node.next
        }
        if node.next == .none {
            buckets[node.bucket].tail = node.previous
        } else {
            nodes[Int(node.next)].previous = node.previous
        }
        count -= 1
    }
}
