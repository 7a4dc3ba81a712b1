"""On Debian, a machine's own name stands for 127.0.1.1."""

from __future__ import annotations


def test_a_name_that_hides_loopback_gets_a_warning_with_the_cure(lab):
    head = lab["head"]
    head.hosts_file.write_text(f"127.0.0.1 localhost\n127.0.1.1 head\n{head.address} outer\n")
    meant = [f"--listen=tcp://{host}:0" for host in ("localhost", "127.0.1.1", "outer", "0.0.0.0", "lo")]
    scheduler = head.scheduler(*meant, "--gossip-listen", "head:7070", listen="tcp://head:7077")
    scheduler.ready()
    assert scheduler.log.count("head is the loopback address 127.0.1.1") == 2
    assert scheduler.log.count("/etc/hosts") == 2
    assert "0.0.0.0" in scheduler.says("--listen tcp://head:7077")
    assert "give --transfer-listen" in head.worker().says("--connect tcp://head:7077")
    assert "127.0.1.1" in head.worker("--transfer-listen", "tcp://head:7075").says("--transfer-listen tcp")
