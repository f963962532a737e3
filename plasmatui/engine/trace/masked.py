"""Masks exchanges before they are shown or stored. JSON stays valid, so that a test can replay it."""

from __future__ import annotations

import json
from typing import Final

from msgspec.structs import replace

from plasmatui.base import masking
from plasmatui.engine.bundle.redact import Redactor
from plasmatui.model.exchange import Exchange
from plasmatui.text import decode
from plasmatui.trace.recording import MAX_ERRORS, MAX_OUTPUT, Record
from plasmatui.trace.traced import SECRET_NAME

_MARGIN: Final = 512
"""Characters that are dropped beside a cut, where half of a secret would not be recognised."""

_BY_APPEARANCE: Final = Redactor(None)


def exchange_of(record: Record) -> Exchange:
    exchange = Exchange(
        begin=record.begin,
        end=record.end,
        node=record.node,
        protocol=record.protocol,
        request=record.request,
        body=decode(record.body),
        status=record.status,
        output=record.output.hex(" ") if record.protocol == "ipmi" else decode(record.output),
        errors=decode(record.errors),
        headers=dict(record.headers),
        omitted=record.size - len(record.output),
        problem=record.problem,
        count=record.count,
        operation=record.cause.operation,
        step=record.cause.step,
    )
    exchange = masked(exchange, _BY_APPEARANCE)
    if len(record.output) == MAX_OUTPUT:
        exchange = replace(exchange, output=exchange.output[:-_MARGIN], omitted=exchange.omitted + _MARGIN)
    if len(record.errors) == MAX_ERRORS:
        exchange = replace(exchange, errors=exchange.errors[_MARGIN:])
    return exchange


def masked(exchange: Exchange, redactor: Redactor) -> Exchange:
    mask_output = _hexadecimal if exchange.protocol == "ipmi" else _document
    return replace(
        exchange,
        request=_text(exchange.request, redactor),
        body=_document(exchange.body, redactor),
        output=mask_output(exchange.output, redactor),
        errors=_text(exchange.errors, redactor),
        headers={name: _text(value, redactor) for name, value in exchange.headers.items()},
        problem=_text(exchange.problem, redactor),
    )


def _text(text: str, redactor: Redactor) -> str:
    valid = text.encode(errors="replace").decode()  # JSON and file names can hold lone surrogates
    return text and redactor.text(masking.mask(valid))


def _hexadecimal(text: str, redactor: Redactor) -> str:
    known = masking.mask(bytes.fromhex(text).decode(errors="surrogateescape"))
    return redactor.clean(known.encode(errors="surrogateescape")).hex(" ")


def _document(text: str, redactor: Redactor) -> str:
    if not text.lstrip().startswith(("{", "[")):
        return _text(text, redactor)
    try:
        value = json.loads(text, strict=False)
        return masking.mask(json.dumps(_value(value, redactor, is_secret=False), ensure_ascii=False))
    except (ValueError, RecursionError):
        return _text(text, redactor)


def _value(value: object, redactor: Redactor, *, is_secret: bool) -> object:
    if isinstance(value, str):
        return masking.STARS if is_secret and value else _text(value, redactor)
    if isinstance(value, list):
        return [_value(each, redactor, is_secret=is_secret) for each in value]
    if isinstance(value, dict):
        return {
            _text(name, redactor): _value(each, redactor, is_secret=is_secret or bool(SECRET_NAME.search(name)))
            for name, each in value.items()
        }
    return value
