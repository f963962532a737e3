"""The secrets that this process knows, and how to mask them.

Programs inherit the engine's environment and can read its files, so any of them may print a secret: `sh -x`, `curl -v`,
an error message that quotes its arguments. Every secret that is read is added here, and stays after it was replaced.

Text is masked in one place, `text.clean_line`, through which all output of programs, logs and devices enters. Only
bytes that are stored before they become text (a job's log, a bundle) need more than that, and take `forms_of` from
here.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

STARS: Final = "********"

SHORTEST: Final = 4
"""Minimum length of a secret that is masked. Shorter ones would match ordinary words."""

_EVERYDAY: Final = frozenset({"admin", "administrator", "nixos", "password", "root"})
"""Factory passwords that are also words of ordinary output. Stars in their place would give them away."""

_ENCODED: Final = 8
"""Minimum length of a secret that is also masked in base64."""

_PLAIN: Final = re.compile(r"[a-z]{,15}|[A-Z]{,15}|[0-9]{,15}")
"""Secrets that may be part of a name, path or number by chance. They are masked only where they stand alone."""

_WORD: Final = re.compile(r"[a-z]{,15}")
_IN_SENTENCE: Final = re.compile(r"(?:^|(?:^|\s)[A-Za-z][\w']*[,;]? )$")
"""What stands before a word of a sentence: nothing, or another word, but no option, key or quote."""

_IN_URL: Final = re.compile(
    r"(://[^\s/:@]{0,200}:)([^\s/?#]{1,400})(?=@[\w\[])"
    r"|([?&](?:[\w.-]{0,40}(?:signature|token|password|passwd|secret|credential|api[_-]?key)|sig|key|auth|jwt|pass|pwd)=)"
    r"((?:(?!\.\.\.)[^\s\"'&#)…])+)",
    re.IGNORECASE,
)
"""The password of a URL, and a value in its query that grants access. iPXE prints dots right after a URL."""

_FEW: Final = 64
"""Number of forms up to which searching each is quicker than an index."""


@dataclass(frozen=True)
class _Search:
    """The texts to mask, the longest first, and the same by their first characters."""

    forms: tuple[str, ...]
    by_head: dict[str, list[str]]


class _Known:
    def __init__(self) -> None:
        self.forms: dict[str, frozenset[str]] = {}  # by secret
        self.names = ""
        self.search: _Search | None = None
        self.lock = threading.Lock()  # secrets are read in threads


_known = _Known()


def add(secret: str) -> None:
    """Mask `secret` from now on, also as shells, URLs, JSON and HTTP Basic authentication write it."""
    if len(secret) < SHORTEST or secret in _known.forms or secret.lower() in _EVERYDAY or not secret.strip("*"):
        return
    found = forms_of(secret.encode(errors="surrogateescape"))
    with _known.lock:
        _known.forms[secret] = frozenset(form.decode(errors="surrogateescape") for form in found)
        _known.search = None


def forms_of(secret: bytes) -> frozenset[bytes]:
    """Return a secret as it is, and as shells, URLs, JSON, HTML and base64 write it. Nothing if it is too short."""
    if len(secret) < SHORTEST:
        return frozenset()
    import base64
    import html
    import json
    from urllib.parse import quote

    text = secret.decode(errors="surrogateescape")
    forms = {secret, secret.replace(b"'", b"'\\''"), secret.replace(b"'", b"'\"'\"'")}
    forms |= {each.encode() for each in (quote(secret), quote(secret, safe=""), json.dumps(text)[1:-1])}
    forms |= {json.dumps(text, ensure_ascii=False)[1:-1].encode(errors="surrogateescape"), base64.b64encode(secret)}
    escaped = (html.escape(text), html.escape(text).replace("&#x27;", "&#39;"), html.escape(text, quote=False))
    forms |= {each.encode(errors="surrogateescape") for each in escaped}  # a BMC's error page may quote it
    if len(secret) >= _ENCODED:
        # Its base64 depends on how many bytes precede it. Only groups of three bytes that lie within it are certain.
        forms |= {base64.b64encode(secret[skip : len(secret) - (len(secret) - skip) % 3]) for skip in range(3)}
    return frozenset(forms)


def spare(names: Iterable[str]) -> None:
    """Never mask these names, which are shown everywhere and compared with what machines report."""
    with _known.lock:
        _known.names, _known.search = "\n".join(names), None


def forms() -> tuple[str, ...]:
    """Return all texts that are masked, the longest first."""
    return _search().forms


def mask(text: str, *, own: bool = False) -> str:
    """Return `text` without known secrets, and without the passwords and signatures of URLs.

    Args:
        own: it is a message of ours, and what it quotes was masked when it came in. A secret that is an ordinary word
            is then left where it stands in a sentence: stars there would give it away.
    """
    if "?" in text or ("@" in text and "://" in text):
        text = _IN_URL.sub(_starred, text)
    if not _known.forms or len(text) < SHORTEST:
        return text
    search = _search()
    candidates: Iterable[str] = search.forms
    if len(search.forms) > _FEW:
        heads = search.by_head.keys() & {text[at : at + SHORTEST] for at in range(len(text) - SHORTEST + 1)}
        candidates = sorted((form for head in heads for form in search.by_head[head]), key=len, reverse=True)
    for form in candidates:
        if form in text:
            text = re.sub(_pattern(form), _unless_in_sentence if own and _WORD.fullmatch(form) else STARS, text)
    return text


def _starred(found: re.Match[str]) -> str:
    before, value = found[1] or found[3], found[2] or found[4]
    return before + (STARS if value.strip("*") else value)


def _unless_in_sentence(found: re.Match[str]) -> str:
    before = found.string[max(0, found.start() - 40) : found.start()]
    return found[0] if _IN_SENTENCE.search(before) else STARS


def _pattern(form: str) -> str:
    """Return where a form is masked. A plain word may follow an option, as in `-Pword`."""
    if not _PLAIN.fullmatch(form):
        return re.escape(form)
    return rf"(?:(?<=\s-[A-Za-z])|(?<![\w-])(?<!\w\.)){form}(?![\w-]|\.\w)"


def _search() -> _Search:
    with _known.lock:
        if _known.search is None:
            spared = (each for each in _known.forms if each in _known.names and re.search(_pattern(each), _known.names))
            found = {form for each in _known.forms.values() for form in each}.difference(spared)
            search = _known.search = _Search(tuple(sorted(found, key=len, reverse=True)), {})
            for form in search.forms:
                search.by_head.setdefault(form[:SHORTEST], []).append(form)
        return _known.search
