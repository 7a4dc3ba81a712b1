"""Schedules read the zone data of the scheduler's machine."""

from __future__ import annotations

import datetime as dt
import io
import struct
from pathlib import Path
from zoneinfo import TZPATH, ZoneInfo, available_timezones

import pytest
from kit.cluster import Cluster, eventually

import isthmus

SYSTEM = next(Path(folder) for folder in TZPATH if Path(folder).is_dir())
NAMES = sorted(name for name in available_timezones() - {"localtime"} if (SYSTEM / name).is_file())
DAY = dt.timedelta(days=1)


def file_of(rule: bytes) -> bytes:
    """A TZif file without any listed change."""
    block = struct.pack(">5s15x6llBB4s", b"TZif3", 0, 0, 0, 0, 1, 4, 0, 0, 0, b"LMT")
    return block + block + b"\n" + rule + b"\n"


def compare(client: isthmus.Client, name: str, zone: dt.tzinfo) -> None:
    """Noon is noon: in a few days, and on both sides of each change of the coming year."""
    first = dt.datetime.now(zone).replace(hour=12, minute=0, second=0, microsecond=0) + 3 * DAY
    noons = [first]
    for noon in (first + days * DAY for days in range(358)):
        if noon.utcoffset() != (noon + DAY).utcoffset():
            noons += [noon, noon + DAY]
    for noon in noons:
        assert client.schedule("s", f"0 12 {noon.day} {noon.month} *", print, timezone=name).next == noon, (
            name
        )


@pytest.mark.long
def test_all_zones_agree_with_python(cluster: Cluster) -> None:
    cluster.scheduler()
    client = cluster.client()
    assert len(NAMES) > 300
    for name in NAMES:
        compare(client, name, ZoneInfo(name))
    compare(client, "UTC+05:30", dt.timezone(dt.timedelta(minutes=330)))
    compare(client, "GMT-2", dt.timezone(dt.timedelta(hours=-2)))
    for name in ("BST", "IST", "PST", "CST"):
        with pytest.raises(isthmus.ServiceError, match="is an abbreviation"):
            client.schedule("s", "@daily", print, timezone=name)
    for name in ("CEST", "europe/berlin", "localtime", "Europe/../UTC", "Europe", "A" * 5000, "UTC\0"):
        with pytest.raises(isthmus.ServiceError, match="is unknown"):
            client.schedule("s", "@daily", print, timezone=name)


def test_rules_for_later_years_agree_with_python(cluster: Cluster, tmp_path: Path) -> None:
    cluster.environment = {"TZDIR": str(tmp_path)}
    cluster.scheduler()
    client = cluster.client()
    rules = {(SYSTEM / name).read_bytes().split(b"\n")[-2] for name in NAMES} - {b""}
    for number, rule in enumerate(sorted(rules | {b"AAA3BBB,J50/-30,J300/100", b"EST5EDT,0/0,J365/25"})):
        (tmp_path / f"Z{number}").write_bytes(file_of(rule))
        compare(client, f"Z{number}", ZoneInfo.from_file(io.BytesIO(file_of(rule))))

    (tmp_path / "New").write_bytes(file_of(b"AAA-3"))
    (tmp_path / "tzdata.zi").write_text("L Z0 Very/Old\nL New Old\n")
    compare(client, "Old", dt.timezone(dt.timedelta(hours=3)))
    (tmp_path / "Cut").write_bytes(file_of(b"AAA-3")[:-3])
    with pytest.raises(isthmus.ServiceError, match="Cut is no valid TZif file"):
        client.schedule("s", "@daily", print, timezone="Cut")


def test_a_stored_schedule_follows_the_data_and_pauses_without_it(cluster: Cluster, tmp_path: Path) -> None:
    state, file = ("--state", str(cluster.directory / "state")), tmp_path / "Land"
    cluster.environment = {"TZDIR": str(tmp_path)}
    file.write_bytes(file_of(b"AAA8"))
    cluster.scheduler(*state)
    client = cluster.client()
    day = dt.datetime.now(dt.timezone.utc) + 30 * DAY
    schedule = client.schedule("s", f"0 3 {day.day} {day.month} *", print, timezone="Land")
    planned = schedule.next
    assert planned.hour == 11

    file.unlink()
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    assert "it is paused" in schedule.status().last_error
    eventually(lambda: "install the package tzdata" in cluster.log("scheduler"), "the scheduler warns")
    with pytest.raises(isthmus.ServiceError, match=r"lacks zone data in .*install the package tzdata"):
        client.schedule("other", "@daily", print, timezone="Europe/Berlin")
    assert client.schedule("other", "@yearly", print).next.hour == 0

    file.write_bytes(file_of(b"AAA7"))
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    assert (schedule.next, schedule.status().last_error) == (planned.replace(hour=10), None)
