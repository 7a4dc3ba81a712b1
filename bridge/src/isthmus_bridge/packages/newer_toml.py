"""Rewrites TOML 1.1, which uv reads, as TOML 1.0, which is all that `tomllib` reads before Python 3.15.

A newer parser would be one more package that each worker needs. The parser still judges the result.
"""

from __future__ import annotations

import re
from typing import Final

__all__ = ["as_older"]

#: A comment, a string, a time of day with its offset, spaces, or any other character.
_TOKEN: Final = re.compile(
    r"""#[^\n]*|"{3}(?:\\.|[^\\])*?"{3,5}|'{3}.*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*'"""
    r"|\d\d:\d\d[\d:.+-]*|[ \t]+|.",
    re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(?:x([0-9A-Fa-f]{2})|(e)|.)", re.DOTALL)
_WITHOUT_SECONDS: Final = re.compile(r"\A\d\d:\d\d(?![\d:.])")


def as_older(text: str) -> str:
    """The same values. What follows an inline table keeps its line, so that errors name the right one."""
    tokens: list[str] = []
    opened: list[str] = []
    breaks = 0
    # The places of the tokens that are not blank.
    places: list[int] = []
    for token in _TOKEN.findall(text.replace("\r\n", "\n")):
        if opened[-1:] == ["{"] and token[0] in "#\n":
            breaks += token == "\n"
            tokens.append(" ")
            continue
        if token == "\n":
            tokens.append("\n" * breaks)
            breaks = 0
        elif token in {"{", "["}:
            opened.append(token)
        elif token in {"}", "]"}:
            del opened[-1:]
            last = [tokens[place] for place in places[-2:]]
            if token == "}" and last[1:] == [","] and last[0] not in {"{", ","}:
                tokens[places[-1]] = " "
        if token.strip():
            places.append(len(tokens))
        tokens.append(_older_token(token))
    return "".join(tokens)


def _older_token(token: str) -> str:
    if token[0] == '"':
        return _ESCAPE.sub(lambda one: rf"\u00{one[1] or '1b'}" if one.lastindex else one[0], token)
    return _WITHOUT_SECONDS.sub(r"\g<0>:00", token)
