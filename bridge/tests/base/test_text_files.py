"""The one rule for the encoding of users' text files."""

import pytest

from isthmus_bridge.base.text_files import marked_encoding, read_text


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("text", ["", "é", "café==1\r\ntea\r\n"])
def test_the_mark_says_how_a_file_is_read(tmp_path, encoding, text):
    (tmp_path / "file").write_bytes(f"\ufeff{text}".encode(encoding))
    assert read_text(tmp_path / "file") == text.replace("\r\n", "\n")


def test_nothing_is_guessed_without_a_mark(tmp_path):
    assert marked_encoding("tea\n".encode("utf-16-le")) is None
    (tmp_path / "file").write_text("café", "latin-1")
    with pytest.raises(UnicodeDecodeError):
        read_text(tmp_path / "file")
