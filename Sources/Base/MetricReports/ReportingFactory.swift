package import CoreMetrics
internal import MetricStore
internal import Synchronization
internal import TaskModel

/// The backend of swift-metrics for users' programs and executors.
package final class ReportingFactory: MetricsFactory {
    private struct Identity: Hashable {
        var key: MetricKey
        let kind: MetricKind
        let bounds: [Double]
    }

    package static let shared = ReportingFactory()

    private let known = Mutex((series: [Identity: RecordedSeries](), sizes: [String: Int]()))

    package func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        series(.counter, label, dimensions)
    }

    package func makeFloatingPointCounter(
        label: String, dimensions: [(String, String)]
    ) -> any FloatingPointCounterHandler {
        series(.counter, label, dimensions)
    }

    package func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler {
        series(.gauge, label, dimensions)
    }

    package func makeRecorder(
        label: String, dimensions: [(String, String)], aggregate: Bool
    ) -> any RecorderHandler {
        guard aggregate else { return series(.gauge, label, dimensions) }
        return series(.histogram, label, dimensions, bounds: Histogram.amountBounds)
    }

    package func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
        series(.histogram, label, dimensions, bounds: Histogram.secondsBounds)
    }

    // Other processes add to the same series, so no process can end one.
    package func destroyCounter(_: any CounterHandler) {}
    package func destroyFloatingPointCounter(_: any FloatingPointCounterHandler) {}
    package func destroyMeter(_: any MeterHandler) {}
    package func destroyRecorder(_: any RecorderHandler) {}
    package func destroyTimer(_: any TimerHandler) {}

    /// swift-metrics has no errors. What is too long stays just too long, so that the scheduler warns of it.
    private func series(
        _ kind: MetricKind, _ label: String, _ dimensions: [(String, String)], bounds: [Double] = []
    ) -> RecordedSeries {
        let name = Self.converted(label, Limits.metricNameBytesMax + 1)
        let labels = dimensions.prefix(Limits.metricLabelsMax + 1).map {
            (Self.converted($0.0, Limits.metricLabelNameBytesMax + 1), Self.cut($0.1))
        }
        let asked = Identity(key: MetricKey(name, Dictionary(labels) { $1 }), kind: kind, bounds: bounds)
        return known.withLock { known in
            if let series = known.series[asked] { return series }
            var identity = asked
            let size = known.sizes[name] ?? 0
            if size == 0, known.sizes.count >= Limits.userMetricNamesMax {
                identity.key = MetricKey("", MetricUpdate.overflowLabels)
            } else if size >= Limits.userSeriesPerNameMax || known.series.count >= Limits.userSeriesMax {
                identity.key = MetricKey(name, MetricUpdate.overflowLabels)
            }
            known.sizes[identity.key.name, default: 0] += 1
            let series = known.series[identity] ?? RecordedSeries(identity.key, kind, bounds: bounds)
            known.series[identity] = series
            return series
        }
    }

    /// `http.requests` becomes `http_requests`.
    private static func converted(_ name: String, _ bytesMax: Int) -> String {
        let bytes = name.utf8.prefix(bytesMax).map { $0.isOfMetricName ? $0 : UInt8(ascii: "_") }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// A value that is too long ends with its FNV-1a hash, as in Python. Otherwise values with the same
    /// beginning would share a series.
    private static func cut(_ value: String) -> String {
        guard value.utf8.count > Limits.metricLabelValueBytesMax else { return value }
        let hash = value.utf8.reduce(UInt32(0x811c_9dc5)) { ($0 ^ UInt32($1)) &* 0x100_0193 }
        let ending = "~" + String(hash, radix: 16)
        var room = Limits.metricLabelValueBytesMax - ending.utf8.count
        let scalars = value.unicodeScalars.prefix {
            room -= UTF8.width($0)
            return room >= 0
        }
        return String(scalars) + ending
    }
}
