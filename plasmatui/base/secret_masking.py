"""The secrets that this process knows, and how to mask them.

Programs inherit the engine's environment and can read its files, so any of them may print a secret: `sh -x`, `curl -v`,
an error message that quotes its arguments. Every secret that is read is added here, and stays after it was replaced.

Text is masked in one place, `text.clean_line`, through which all output of programs, logs and devices enters. Only
bytes that are stored before they become text (a job's log, a bundle) need more than that, and take `encodings_of` from
here.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

MASK_TEXT: Final = "********"

MIN_SECRET_CHARS: Final = 4
"""Minimum length of a secret that is masked. Shorter ones would match ordinary words."""

_COMMON_WORD_PASSWORDS: Final = frozenset({"admin", "administrator", "nixos", "password", "root"})
"""Factory passwords that are also words of ordinary output. Stars in their place would give them away."""

_MIN_BASE64_SECRET_BYTES: Final = 8
"""Minimum length of a secret that is also masked in base64."""

_PLAIN_SECRET_RE: Final = re.compile(r"[a-z]{,15}|[A-Z]{,15}|[0-9]{,15}")
"""Secrets that may be part of a name, path or number by chance. They are masked only where they stand alone."""

_LOWER_CASE_WORD_RE: Final = re.compile(r"[a-z]{,15}")
_SENTENCE_CONTEXT_RE: Final = re.compile(r"(?:^|(?:^|\s)[A-Za-z][\w']*[,;]? )$")
"""What stands before a word of a sentence: nothing, or another word, but no option, key or quote."""

_URL_SECRET_RE: Final = re.compile(
    r"(://[^\s/:@]{0,200}:|(?<=https)://(?=[^\s/:@]{20,400}@))([^\s/?#]{1,400})(?=@[\w\[])"
    r"|([?&](?:[\w.-]{0,40}(?:signature|token|password|passwd|secret|credential|api[_-]?key|\*{8})"
    r"|sig|key|auth|jwt|pass|pwd)=)"
    r"((?:(?!\.\.\.)[^\s\"'&#)…])+)",
    re.IGNORECASE,
)
"""The password of a URL, a token in the place of its user, and a value in its query that grants access.

iPXE prints dots right after a URL. The value's name is masked already if a known password is a word such as `secret`.
"""

_MAX_FORMS_WITHOUT_INDEX: Final = 64
"""Number of forms up to which searching each is quicker than an index."""


@dataclass(frozen=True)
class _MaskIndex:
    """The texts to mask, the longest first, with an index of them by their first characters."""

    texts: tuple[str, ...]
    texts_by_prefix: dict[str, list[str]]


class _SecretRegistry:
    def __init__(self) -> None:
        self.encodings_by_secret: dict[str, frozenset[str]] = {}  # by secret
        self.exempt_names = ""
        self.index: _MaskIndex | None = None
        self.lock = threading.Lock()  # secrets are read in threads


_registry = _SecretRegistry()


def add_secret(secret: str) -> None:
    """Mask `secret` from now on, also as shells, URLs, JSON and HTTP Basic authentication write it."""
    if (
        len(secret) < MIN_SECRET_CHARS
        or secret in _registry.encodings_by_secret
        or secret.lower() in _COMMON_WORD_PASSWORDS
        or not secret.strip("*")
    ):
        return
    found = encodings_of(secret.encode(errors="surrogateescape"))
    with _registry.lock:
        _registry.encodings_by_secret[secret] = frozenset(form.decode(errors="surrogateescape") for form in found)
        _registry.index = None


def encodings_of(secret: bytes) -> frozenset[bytes]:
    """Return a secret as it is, and as shells, URLs, JSON, HTML and base64 write it. Nothing if it is too short."""
    if len(secret) < MIN_SECRET_CHARS:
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
    if len(secret) >= _MIN_BASE64_SECRET_BYTES:
        # Its base64 depends on how many bytes precede it. Only groups of three bytes that lie within it are certain.
        forms |= {base64.b64encode(secret[skip : len(secret) - (len(secret) - skip) % 3]) for skip in range(3)}
    return frozenset(forms)


def exempt_from_masking(names: Iterable[str]) -> None:
    """Never mask these names, which are shown everywhere and compared with what machines report."""
    with _registry.lock:
        _registry.exempt_names, _registry.index = "\n".join(names), None


def masked_texts() -> tuple[str, ...]:
    """Return all texts that are masked, the longest first."""
    return _current_index().texts


def mask_secrets(text: str, *, is_own_message: bool = False) -> str:
    """Return `text` without known secrets, and without the passwords and signatures of URLs.

    Args:
        is_own_message: it is a message of ours, and what it quotes was masked when it came in. A secret that is an
            ordinary word is then left where it stands in a sentence: stars there would give it away.
    """
    # Known secrets come first, because a URL's value ends at a `&` or `#` that may be a part of one.
    text = _mask_known_secrets(text, is_own_message=is_own_message)
    if "?" in text or ("@" in text and "://" in text):
        text = _URL_SECRET_RE.sub(_mask_url_secret, text)
    return text


def _mask_known_secrets(text: str, *, is_own_message: bool) -> str:
    if not _registry.encodings_by_secret or len(text) < MIN_SECRET_CHARS:
        return text
    index = _current_index()
    candidates: Iterable[str] = index.texts
    if len(index.texts) > _MAX_FORMS_WITHOUT_INDEX:
        heads = index.texts_by_prefix.keys() & {
            text[at : at + MIN_SECRET_CHARS] for at in range(len(text) - MIN_SECRET_CHARS + 1)
        }
        candidates = sorted((form for head in heads for form in index.texts_by_prefix[head]), key=len, reverse=True)
    for form in candidates:
        if form in text:
            text = re.sub(
                _masking_pattern(form),
                _mask_unless_in_sentence if is_own_message and _LOWER_CASE_WORD_RE.fullmatch(form) else MASK_TEXT,
                text,
            )
    return text


def _mask_url_secret(found: re.Match[str]) -> str:
    before, value = found[1] or found[3], found[2] or found[4]
    return before + (MASK_TEXT if value.strip("*") else value)


def _mask_unless_in_sentence(found: re.Match[str]) -> str:
    before = found.string[max(0, found.start() - 40) : found.start()]
    return found[0] if _SENTENCE_CONTEXT_RE.search(before) else MASK_TEXT


def _masking_pattern(form: str) -> str:
    """Return the regular expression that finds one encoding of a secret in a text.

    A plain word is matched only as a whole word, or after an option, as in `-Pword`.
    """
    if not _PLAIN_SECRET_RE.fullmatch(form):
        return re.escape(form)
    return rf"(?:(?<=\s-[A-Za-z])|(?<![\w-])(?<!\w\.)){form}(?![\w-]|\.\w)"


def _current_index() -> _MaskIndex:
    with _registry.lock:
        if _registry.index is None:
            spared = (
                each
                for each in _registry.encodings_by_secret
                if each in _registry.exempt_names and re.search(_masking_pattern(each), _registry.exempt_names)
            )
            found = {form for each in _registry.encodings_by_secret.values() for form in each}.difference(spared)
            index = _registry.index = _MaskIndex(tuple(sorted(found, key=len, reverse=True)), {})
            for form in index.texts:
                index.texts_by_prefix.setdefault(form[:MIN_SECRET_CHARS], []).append(form)
        return _registry.index
