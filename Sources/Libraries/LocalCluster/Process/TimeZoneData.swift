internal import FoundationEssentials
internal import FoundationInternationalization
internal import Logging

/// Also makes the linker include the time zones. Without a reference to them, schedules would only know UTC.
/// They are not read unless this is logged or a schedule names one.
func logTimeZoneData(to logger: Logger) {
    logger.debug("time zones", metadata: ["version": "\(TimeZone.timeZoneDataVersion)"])
}
