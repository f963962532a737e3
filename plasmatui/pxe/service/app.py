"""The boot service as an ASGI application, with the handler for each path."""

from __future__ import annotations

import asyncio
import json
import os
import re
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from email.utils import formatdate
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import unquote_to_bytes

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send

from plasmatui import __version__, units
from plasmatui.base.background import CrashTracker
from plasmatui.base.macs import parse_go_mac
from plasmatui.model.boot import WAITING_SCRIPT
from plasmatui.pxe.images.store import StoreError
from plasmatui.pxe.installers.answers import ROUTE
from plasmatui.pxe.installers.arrivals import Arrivals
from plasmatui.pxe.installers.offers import Offers
from plasmatui.pxe.render.quoting import RefusedError
from plasmatui.pxe.render.site import SCRIPT
from plasmatui.pxe.service import architectures
from plasmatui.pxe.service.boot_source import BOOTSTRAP, JSON, Answer, Source, Terms
from plasmatui.pxe.service.butane import Butane, ButaneError
from plasmatui.pxe.service.error_reporter import Complaints
from plasmatui.pxe.service.files import FileResponse, Images, not_found
from plasmatui.pxe.service.install_once import INSTALLED, BootStates, StateFileError
from plasmatui.pxe.service.installations import Installations
from plasmatui.pxe.service.inventory_source import InventorySource
from plasmatui.pxe.service.isos import ISO_ROUTE, ONLY_ISOS, Isos
from plasmatui.pxe.service.mac_learning import Newcomers
from plasmatui.pxe.service.metrics import Meters
from plasmatui.pxe.service.neighbours import servers_here
from plasmatui.pxe.service.peers import own_address, sender
from plasmatui.pxe.service.pending import left_to_disk
from plasmatui.pxe.service.query import Query, make_query, parse_query
from plasmatui.pxe.service.ranges import Version, plan
from plasmatui.pxe.service.scripts import grub_menu, pixiecore_json

_HOST: Final = re.compile(r"[A-Za-z0-9_.:\[\]-]{1,255}")
_METHODS: Final = ("GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS")  # `_guarded` refuses some of them
_ROOTS: Final = ("images", "assets", "boot")

Endpoint = Callable[[Request], Awaitable[Response]]


@dataclass
class BootApp:
    """The application's data and handlers.

    Args:
        images: None if no files are served.
        states: None if machines may boot from the network every time.
        complaints: reports errors of answers to the operator.
    """

    source: Source
    images: Images | None
    states: BootStates | None
    complaints: Complaints = field(default_factory=lambda: Complaints(lambda _: None))
    meters: Meters = field(default_factory=Meters)
    butane: Butane = field(default_factory=Butane)
    began: float = field(default_factory=time.time)
    crashes: CrashTracker = field(default_factory=CrashTracker)

    def make(self) -> Starlette:
        """Return the ASGI application."""
        meters, source = self.meters, self.source
        meters.watch("rules", "Rules that machines are matched with.", lambda: source.rules)
        meters.watch("problems", "Damaged files and other problems of the store.", lambda: len(source.problems))
        plain: dict[str, Endpoint] = {
            "/ipxe": self.ipxe,
            "/boot.ipxe": self.bootstrap,
            "/boot.ipxe.0": self.bootstrap,
            "/grub": self.grub,
            "/pixiecore/v1/boot/{mac:path}": self.pixiecore,
            "/cloud": self.configuration,
            "/ignition": self.configuration,
            "/generic": self.configuration,
            "/metadata": self.configuration,
            "/health": self.health,
            "/metrics": self.metrics,
            "/": self.home,
        }
        if source.kind == "inventory":
            plain[f"/boot/{SCRIPT}"] = self.bootstrap  # the name that rendered DHCP configurations contain
            plain[f"/{WAITING_SCRIPT}"] = self.ipxe
        if isinstance(source, InventorySource) and source.inventory.pxe.builtin:
            plain["/boot/ipxe/{loader:path}"] = self.loader
        if isinstance(source, InventorySource) and self.states is not None:
            isos = Isos(source, self.states.path.with_suffix(".isos"), self.complaints)
            plain[ISO_ROUTE] = partial(self.iso, isos)
        routes = [Route(path, self._guarded(endpoint), methods=_METHODS) for path, endpoint in plain.items()]
        routes += [Route(f"/{root}/{{path:path}}", self._guarded(self.file), methods=_METHODS) for root in _ROOTS]
        routes.append(Route("/installed", self.installed, methods=_METHODS))
        if (installations := self._installations()) is not None:
            routes.append(Route(ROUTE + "/{node}/{token}/{file:path}", installations.answers, methods=_METHODS))
        app = Starlette(routes=routes, exception_handlers={404: _missing, StateFileError: self._no_states})
        app.router.redirect_slashes = False
        app.add_middleware(_OneSlash)
        return app

    def _installations(self) -> Installations | None:
        if self.states is None or not isinstance(self.source, InventorySource):
            return None
        return Installations(self.source, Offers(self.states.path), self.complaints)

    def _guarded(self, endpoint: Endpoint) -> Callable[[Request], Awaitable[Response]]:
        """Refuse methods that change data. POST is allowed for bootcfg and matchbox: the original programs accept it,
        and iPXE can send its settings with it."""

        async def answer(request: Request) -> Response:
            reads = request.method in ("GET", "HEAD")
            if not reads and not (request.method == "POST" and self.source.kind != "inventory"):
                return PlainTextResponse("Method Not Allowed\n", 405, {"allow": "GET, HEAD"})
            return await endpoint(request)

        return answer

    async def bootstrap(self, request: Request) -> Response:
        at_root = request.url.path.count("/") == 1
        return PlainTextResponse(BOOTSTRAP if at_root else BOOTSTRAP.replace("chain ipxe?", "chain /ipxe?"))

    async def home(self, request: Request) -> Response:
        return PlainTextResponse("matchbox\n") if self.source.kind == "matchbox" else not_found()

    async def ipxe(self, request: Request) -> Response:
        """Return the machine's script, or one that boots its disk."""
        await self.source.refresh()
        query = _query(request)
        if self.states is not None and isinstance(self.source, InventorySource):
            newcomers = Newcomers(self.source, Offers(self.states.path), Arrivals(self.states.path))
            if (waiting := await newcomers.hold(query, request)) is not None:
                return waiting
            if (refused := architectures.refusal(self.source, Offers(self.states.path), query)) is not None:
                return PlainTextResponse(refused)
            if (chosen := await self._chosen_image(self.source, Offers(self.states.path), request)) is not None:
                return chosen
        installations = self._installations()
        if installations is not None and (offered := await installations.script(query, request)) is not None:
            return offered
        script = self.source.script(query, self._terms(query.mac, request))
        if script is None:
            who = " ".join(f"{name}={value}" for name, value in query.labels.items() if name in ("mac", "uuid"))
            choice = self.source.choice(query)
            why = choice.why or choice.steps[-1]
            self.complaints.tell(f"a machine gets no script ({who or 'it names neither mac nor uuid'}): {why}")
            return not_found()
        return PlainTextResponse(script)

    async def _chosen_image(self, source: InventorySource, offers: Offers, request: Request) -> Response | None:
        """Return the script of a node for which an order has chosen an image, or None. It never gets another one."""
        query = _query(request)
        node = source.booting(query)
        offer = offers.get(node.name) if node is not None else None
        if node is None or offer is None or not (offer.waits and offer.image):
            return None
        try:
            return PlainTextResponse(await source.chosen_script(node, offer.image, self._terms(None, request)))
        except (StoreError, RefusedError) as error:
            self.complaints.tell(f"{node.name} gets no script: {error}")
            return not_found()

    async def grub(self, request: Request) -> Response:
        await self.source.refresh()
        query = _query(request)
        if self.states is not None and query.mac is not None and self._installed_since(query.mac):
            return PlainTextResponse("exit\n")
        boot = self.source.boot(query) if self.source.kind != "bootcfg" else None
        return PlainTextResponse(grub_menu(boot)) if boot is not None else not_found()

    async def pixiecore(self, request: Request) -> Response:
        """Answer the Pixiecore API, which sends only the machine's MAC address."""
        mac = parse_go_mac(request.path_params["mac"])
        if mac is None:
            return PlainTextResponse("invalid MAC address\n", 400)
        await self.source.refresh()
        if self.states is not None and self._installed_since(mac):
            return not_found()  # pixiecore then ignores the machine
        boot = self.source.boot(make_query({"mac": mac}))
        return Response(pixiecore_json(boot), media_type=JSON) if boot is not None else not_found()

    async def configuration(self, request: Request) -> Response:
        """Answer `/cloud`, `/ignition`, `/generic` and `/metadata`."""
        await self.source.refresh()
        answer = self.source.answer(request.url.path[1:], _query(request))
        if answer is not None and answer.butane:
            try:
                answer = await self.butane.convert(answer)
            except ButaneError as error:
                self.complaints.tell(f"{request.url.path}: {error}")
                answer = None
        return _answer(answer, request) if answer is not None else not_found()

    async def file(self, request: Request) -> Response:
        """Return a file below the images' directory."""
        if self.images is None:
            return not_found()
        parts = request.scope["raw_path"].split(b"/", 2)
        if len(parts) < 3:  # the slash behind the root is encoded
            return not_found()
        path = os.fsdecode(unquote_to_bytes(parts[2]))
        if not path or path.endswith("/"):
            path += "index.html"
        try:
            file = await asyncio.to_thread(self.images.open, path)
        except PermissionError:
            return PlainTextResponse("403 forbidden\n", 403)
        except OSError:
            return not_found()
        wire = request.scope.get("state", {}).get("wire")

        def broken() -> None:
            self.complaints.tell(
                f"{request.url.path} was changed while it was sent, transfers were broken off: "
                "publish images under a new name, and rename them"
            )

        return FileResponse(file, request.headers, wire, broken)

    async def iso(self, isos: Isos, request: Request) -> Response:
        """Return a node's ISO, or else the file of that name."""
        answer = await isos.answer(request)
        if answer is not None:
            return answer
        return not_found() if request.scope.get(ONLY_ISOS) else await self.file(request)

    async def loader(self, request: Request) -> Response:
        """Return iPXE for UEFI HTTP boot, from the directory of its package. Signed ones lie among the images."""
        assert isinstance(self.source, InventorySource)
        pxe, name = self.source.inventory.pxe, request.path_params["loader"]
        if name not in pxe.loaders.values() or pxe.secure_boot is not None:
            return await self.file(request)
        try:
            return Response(await asyncio.to_thread(Path(pxe.tftp.root, name).read_bytes), media_type="application/efi")
        except OSError:
            return not_found()

    async def installed(self, request: Request) -> Response:
        """Mark a machine as installed. The request must contain the token from the script that the machine booted
        with."""
        query = _query(request)
        mac = query.mac
        if self.states is None:
            return not_found()
        if request.method != "POST":
            return PlainTextResponse("Method Not Allowed\n", 405, {"allow": "POST"})
        if mac is None:
            return PlainTextResponse("invalid MAC address\n", 400)
        if not self.states.redeem(mac, query.values.get("token", "")):
            return PlainTextResponse("this token is not one of the machine's present boot\n", 403)
        if not self._may_report(mac, request):
            address = sender(request.scope)
            self.complaints.tell(f"{mac} is not marked as installed: the report came from {address}, not from it")
            return PlainTextResponse(f"{address} is not an address of {mac}\n", 403)
        await asyncio.to_thread(self.states.set, self.source.macs(mac), INSTALLED, "the machine")
        self.meters.count_installed()
        return PlainTextResponse(f"{mac} is installed\n")

    def _may_report(self, mac: str, request: Request) -> bool:
        """Whether a request comes from the machine itself or from this host. Anybody can fetch a machine's script, and
        with it the token. Only the inventory knows addresses."""
        address = sender(request.scope)
        if not isinstance(self.source, InventorySource) or address in (own_address(request.scope), "127.0.0.1"):
            return True
        return self.source.is_sender(mac, address)

    async def health(self, request: Request) -> Response:
        """Return the status of the service and of the other network boot servers on this host. Of a problem it names
        the place only: its message quotes the file, which may hold secrets."""
        await self.source.refresh()
        problems = [problem.public for problem in self.source.problems if not problem.warning]
        problems += [f"the task `{job}` has crashed with {error}" for job, error in self.crashes.crashing.items()]
        answer = {
            "status": "degraded" if problems else "healthy",
            "services": {**await asyncio.to_thread(servers_here), "http": "running"},
            "source": self.source.kind,
            "rules": self.source.rules,
            "problems": problems[:100],
            "uptime_seconds": round(time.time() - self.began, 1),
            "version": __version__,
        }
        return Response(json.dumps(answer) + "\n", media_type=JSON)

    async def metrics(self, request: Request) -> Response:
        return Response(self.meters.text(), headers={"content-type": "text/plain; version=0.0.4; charset=utf-8"})

    async def _no_states(self, request: Request, error: Exception) -> Response:
        self.complaints.tell(str(error))
        return PlainTextResponse("the states of machines cannot be used: the service's log says why\n", 503)

    def _installed_since(self, mac: str) -> str:
        """Return the time of a machine's installation for display, or "" if its installation is pending.

        Raises:
            StateFileError: the states cannot be read. The machine then gets an error instead of an installer.
        """
        assert self.states is not None
        since = left_to_disk(self.source, self.states, mac)
        return "" if since is None else units.dated(since, seconds=False)

    def _terms(self, mac: str | None, request: Request) -> Terms:
        """Return the script options: when the machine was installed, or the URL to report its installation to."""
        host = request.headers.get("host", "")
        if not _HOST.fullmatch(host):
            host = ""
        tls = request.scope["scheme"] == "https"
        if self.states is None or mac is None:
            return Terms(host, tls=tls)
        since = self._installed_since(mac)
        if since or not host:
            return Terms(host, since, tls=tls)
        origin = f"{request.scope['scheme']}://{host}"
        if isinstance(self.source, InventorySource) and (site := self.source.site) and site.https is not None:
            origin = f"http://{site.server}:{site.http_port}"  # the installer does not have the CA of the firmware
        url = f"{origin}/installed?mac={mac}&token={self.states.token(mac)}"
        return Terms(host, "", (f"plasmatui.installed={url}",), tls)


class _OneSlash:
    """Middleware that merges repeated slashes, as in `http://SERVER:8080//boot.ipxe`. Go's servers redirect instead,
    but not every boot loader follows redirects."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and b"//" in scope["raw_path"]:
            path, raw = re.sub("/{2,}", "/", scope["path"]), re.sub(b"/{2,}", b"/", scope["raw_path"])
            scope = {**scope, "path": path, "raw_path": raw}
        await self._app(scope, receive, send)


def _query(request: Request) -> Query:
    return parse_query(request.scope["query_string"].decode("latin-1"))


def _answer(answer: Answer, request: Request) -> Response:
    """Answer with a configuration. Support range requests for unchanged files, and where `ranged` is set."""
    headers = {"content-type": answer.type}
    if answer.modified is None and not answer.ranged:
        return Response(answer.body, headers=headers)
    version = Version("", int(answer.modified or 0))
    # A generated answer has no modification date for conditional requests.
    asked = request.headers if answer.modified is not None else {"range"} & set(request.headers)
    wanted: Mapping[str, str] = {name: request.headers[name] for name in asked}
    part = plan(wanted, version, len(answer.body))
    headers |= {"accept-ranges": "bytes"}
    if answer.modified is not None:
        headers |= {"last-modified": formatdate(version.modified, usegmt=True)}
    if part.status == 206:
        headers["content-range"] = f"bytes {part.begin}-{part.end - 1}/{len(answer.body)}"
    elif part.status == 416:
        headers["content-range"] = f"bytes */{len(answer.body)}"
    return Response(answer.body[part.begin : part.end], part.status, headers)


async def _missing(request: Request, error: Exception) -> Response:
    return not_found()
