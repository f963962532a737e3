"""TLS contexts for the cluster's services, shared by all nodes: one for each trust setting."""

from __future__ import annotations

import asyncio
import ssl
from pathlib import Path

from plasmatui.base.tls import is_pin, pinned, unverified


class TrustError(Exception):
    """The CA cannot be used. The message says where it is configured and why, in one line."""


class Trust:
    """TLS contexts by `Service.verify_tls`. Creating one takes 0.3 ms with the cluster's CA, 40 ms with the
    system's.

    Certificates made by hand often have only a common name. OpenSSL accepts that if there is no alternative name. They
    would fail strict X.509 checks, so these are off.
    """

    def __init__(self, ca: str) -> None:
        self.ca = ca
        self._lock = asyncio.Lock()
        self._contexts: dict[bool | str, tuple[int, ssl.SSLContext]] = {}
        self._clients: dict[tuple[bool | str, str, str], tuple[ssl.SSLContext, int, ssl.SSLContext]] = {}

    async def get(self, verify: bool | str) -> ssl.SSLContext:
        """Return the context for a service.

        Raises:
            TrustError: the CA's file cannot be read, or the pin is invalid.
        """
        held = self._contexts.get(verify)
        if held is not None:
            return held[1]
        async with self._lock:
            if verify not in self._contexts:
                self._contexts[verify] = await asyncio.to_thread(self._build, verify)
            return self._contexts[verify][1]

    async def with_certificate(self, verify: bool | str, certificate: str, key: str) -> ssl.SSLContext:
        """Return a separate context that also presents a client certificate.

        Raises:
            TrustError: as `get`, or the certificate and its key cannot be used.
        """

        def build() -> ssl.SSLContext:
            _, context = self._build(verify)
            try:
                context.load_cert_chain(certificate, key or None)
            except ssl.SSLError:
                raise TrustError(
                    f"{certificate} and {key or certificate} do not contain a certificate and its key"
                ) from None
            except OSError as error:
                raise TrustError(f"{certificate}, {key}: {error.strerror or error}") from None
            return context

        return await asyncio.to_thread(build)

    async def for_client(self, verify: bool | str, certificate: str, key: str) -> ssl.SSLContext:
        """Same as `get`, or as `with_certificate` if there is one. It is read again when its file has changed."""
        if not certificate:
            return await self.get(verify)
        plain, changed = await self.get(verify), _changed(certificate)
        held = self._clients.get((verify, certificate, key))
        if held is None or held[:2] != (plain, changed):
            held = plain, changed, await self.with_certificate(verify, certificate, key)
            self._clients[verify, certificate, key] = held
        return held[2]

    async def refresh(self, verify: bool | str) -> None:
        """Read the CA again at the next `get`, if its file has changed. Call this when a certificate was not
        trusted."""
        held = self._contexts.get(verify)
        if held is not None and await asyncio.to_thread(_changed, self._file(verify)) != held[0]:
            self._contexts.pop(verify, None)

    def _file(self, verify: bool | str) -> str:
        if isinstance(verify, str):
            return "" if is_pin(verify) else verify
        return self.ca if verify else ""

    def _build(self, verify: bool | str) -> tuple[int, ssl.SSLContext]:
        file = self._file(verify)
        changed = _changed(file)
        try:
            if verify is False:
                return changed, unverified()
            if is_pin(verify):
                return changed, pinned(str(verify))
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            if file:
                context.load_verify_locations(cafile=file)
            else:
                context.load_default_certs()
        except ssl.SSLError:
            raise TrustError(f"{file} holds no certificate that can be used") from None
        except OSError as error:
            raise TrustError(f"{file}: {error.strerror or error}") from None
        except ValueError as error:
            raise TrustError(f"verify_tls: {error}") from None
        return changed, context


def _changed(file: str) -> int:
    try:
        return Path(file).stat().st_mtime_ns if file else 0
    except OSError:
        return -1
