"""The inventory as a source of boot configurations: each node boots the netboot image of its profile."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import AddressValueError, IPv4Address
from pathlib import Path
from typing import Any, Final

import msgspec

from plasmatui.inventory.inventory import Https, Inventory, InventoryError
from plasmatui.inventory.loader import load
from plasmatui.model.node import Node
from plasmatui.pxe.images.choice import image_name
from plasmatui.pxe.images.chosen import find_image
from plasmatui.pxe.images.store import Store
from plasmatui.pxe.installers.answers import missing_files
from plasmatui.pxe.render.arguments import for_two_cables, node_arguments
from plasmatui.pxe.render.command_line import ROOM_FOR_THE_REPORT, TooLongError
from plasmatui.pxe.render.ipxe import RESCUE, boot_script, image_parameters
from plasmatui.pxe.render.netboot import Netboot, NetbootError, parse_netboot
from plasmatui.pxe.render.site import FALLBACK_IMAGE, IMAGES, Machine, Site, SiteError, make_site
from plasmatui.pxe.service.boot_source import Answer, Boot, Choice, Problem, Terms
from plasmatui.pxe.service.directory_watcher import DirectoryNotices
from plasmatui.pxe.service.neighbours import card_of
from plasmatui.pxe.service.payloads import environment
from plasmatui.pxe.service.query import Query
from plasmatui.pxe.service.scripts import ipxe_script, local_boot, plain_script

_FILES: Final = ("bzImage", "initrd", "netboot.ipxe")


@dataclass(frozen=True)
class _State:
    """An inventory with its indexes."""

    inventory: Inventory | None = None
    by_mac: Mapping[str, Node] = field(default_factory=dict)
    problem: Problem | None = None
    warnings: tuple[Problem, ...] = ()
    images: Mapping[str, Netboot] = field(default_factory=dict)
    site: Site | None = None


class InventorySource:
    """Nodes by MAC address. A machine that is not in the inventory gets nothing."""

    kind = "inventory"

    def __init__(self, path: Path, images: Path, current: Callable[[], Path] | None = None) -> None:
        """Read the inventory. Raises InventoryError or OSError if it cannot be used.

        Args:
            current: returns the file to read from then on, which is another one after a link to it has moved.
        """
        self._path = path
        self._current = current or (lambda: path)
        self._images = images
        self._notices = DirectoryNotices()
        self._lock = asyncio.Lock()
        self._due = False
        self._state = self._read(load(path))

    @property
    def problems(self) -> Sequence[Problem]:
        state = self._state
        return (*((state.problem,) if state.problem is not None else ()), *state.warnings)

    @property
    def inventory(self) -> Inventory:
        """The last one that could be read."""
        assert self._state.inventory is not None
        return self._state.inventory

    @property
    def site(self) -> Site | None:
        return self._state.site

    @property
    def rules(self) -> int:
        return len(self._state.by_mac)

    async def refresh(self) -> bool:
        if self._notices.changed():
            self._due = True
        return await self._look() if self._due or self._lock.locked() else False

    async def look(self) -> bool:
        self._due = True
        return await self._look()

    async def _look(self) -> bool:
        async with self._lock:
            if not self._due:  # another request has read the file while this one waited
                return False
            self._due = False
            state = await asyncio.to_thread(self._reread)
            changed = state != self._state
            self._state = state
            return changed

    def close(self) -> None:
        self._notices.close()

    def node(self, query: Query) -> Node | None:
        """Return the node that sent the request."""
        return self._state.by_mac.get(query.mac or "")

    def booting(self, query: Query) -> Node | None:
        """Return the same with the card that asks as its first, even if the inventory does not list it first yet."""
        node = self.node(query)
        return node and msgspec.structs.replace(node, macs=tuple(dict.fromkeys((query.mac, *node.macs))))

    def named(self, name: str) -> Node | None:
        inventory = self._state.inventory
        return inventory.nodes.get(name) if inventory is not None else None

    def has_installer(self, node: Node) -> bool:
        """Whether the node's profile has an installer with answers. Only an operation boots that."""
        inventory = self._state.inventory
        return inventory is not None and inventory.installer_of(node.name) is not None

    def image_of(self, node: Node) -> str:
        """Return the name of the image that a node boots, or "" for none."""
        return image_name(node, self.inventory, self._state.images)

    def boot(self, query: Query) -> Boot | None:
        node = self.booting(query)
        if node is None or not (name := self.image_of(node)) or self.has_installer(node):
            return None
        return self._boot(node, name, self._state.images.get(name))

    def _boot(self, node: Node, name: str, image: Netboot | None) -> Boot:
        published = image.directory if image is not None else ""
        base = f"/boot/{published or f'{IMAGES}/{name}'}"
        own = node_arguments(self.inventory, node)
        args = (
            *(image_parameters(image, own) if image is not None else ("initrd=initrd",)),
            f"plasma.profile={name}",
            f"plasma.hostname={node.name}",
            *own,
        )
        args += for_two_cables(args, ROOM_FOR_THE_REPORT)
        return Boot(f"{base}/bzImage", (f"{base}/initrd",), args, " ".join(args))

    def script(self, query: Query, terms: Terms) -> str | None:
        """See `Source`. The script is the same as for DHCP servers, but for this machine only.

        An installed machine gets a menu that continues to its disk after a timeout.
        """
        node = self.booting(query)
        if node is None or not (name := self.image_of(node)):
            return None
        site = self._state.site
        if site is None:
            return plain_script(self.boot(query), query, terms)
        profiles = (FALLBACK_IMAGE,) if name == FALLBACK_IMAGE else site.profiles
        machine = Machine(node.name, name, node.macs, None, node_arguments(self.inventory, node))
        own = replace(_as_seen_from(site, terms), machines=(machine,), profiles=profiles)
        pending = () if terms.installed else (node.name,)
        try:
            return boot_script(own, self._state.images, pending, terms.arguments)
        except TooLongError:
            return local_boot(f"The kernel would cut its command line. See plasmatui boot {node.name} --plan")

    async def chosen_script(self, node: Node, name: str, terms: Terms) -> str:
        """Return the script that boots a published image at once. Raises StoreError if there is no such image."""
        image, site = await asyncio.to_thread(find_image, Store(self._images), name), self._state.site
        if site is None:
            return ipxe_script(self._boot(node, image.profile, image.netboot))
        machine = Machine(node.name, image.profile, node.macs, None, node_arguments(self.inventory, node))
        own = replace(_as_seen_from(site, terms), machines=(machine,), profiles=(image.profile,))
        return boot_script(own, {**self._state.images, image.profile: image.netboot}, (node.name,))

    def macs(self, mac: str) -> tuple[str, ...]:
        node = self._state.by_mac.get(mac)
        return node.macs if node is not None else (mac,)

    def is_sender(self, mac: str, address: str) -> bool:
        """Whether a request from `address` may be that of the node with this MAC. An installer may have an address
        from a pool: its card then tells."""
        by_mac = self._state.by_mac
        node = by_mac.get(mac)
        if node is None:
            return False
        if address in (node.provisioning_ip, node.production_ip):
            return True
        if (card := card_of(address)) is not None:
            return card in node.macs
        taken = any(address in (other.provisioning_ip, other.production_ip) for other in by_mac.values())
        return not node.provisioning_ip and not taken

    def choice(self, query: Query) -> Choice:
        if query.mac is None:
            return Choice(("the request names no MAC that can be read: no node is known by anything else",))
        node = self.node(query)
        if node is None:
            return Choice((f"no node of {self._path} has the MAC {query.mac}: nothing is served",))
        steps = [f"{query.mac} is a MAC of node {node.name}"]
        if not (name := self.image_of(node)):
            return Choice((*steps, f"{node.name} has no profile: nothing is served"), f"node {node.name}")
        if self.has_installer(node):
            steps.append(f"profile {node.profile} has an installer with answers, which only plasmatui provision boots")
            return Choice(tuple(steps), f"node {node.name}, profile {node.profile}")
        image = self._images / IMAGES / name
        steps.append(f"profile {node.profile or 'none'}: images in {image}")
        known = name in self._state.images
        steps.append(f"{image / 'netboot.ipxe'}: " + ("has init=" if known else "has no init="))
        return Choice(tuple(steps), f"node {node.name}, profile {name}", self.boot(query))

    def answer(self, endpoint: str, query: Query) -> Answer | None:
        """See `Source`. Only metadata exists."""
        node = self.node(query)
        if endpoint != "metadata" or node is None:
            return None
        return Answer(environment(self._metadata(node)).encode(), "plain/text")

    def _metadata(self, node: Node) -> dict[str, Any]:
        inventory = self._state.inventory
        assert inventory is not None
        return {
            "node": node.name,
            "profile": node.profile,
            "mac": node.macs[0] if node.macs else "",
            "provisioning_ip": node.provisioning_ip or "",
            "production_ip": node.production_ip or "",
            "rack": node.rack or "",
            "cluster": {"name": inventory.cluster, "domain": inventory.domain, "environment": inventory.environment},
        }

    def _reread(self) -> _State:
        self._path = self._current()
        try:
            return self._read(load(self._path))
        except InventoryError as error:
            first = error.diagnostics[0]
            message = f"{first.message}; {len(error.diagnostics)} in all: plasmatui check"
            problem = Problem(first.place.file, first.place.line, message, kept=True)
        except OSError as error:
            problem = Problem(str(self._path), 0, f"cannot be read: {error.strerror or error}", kept=True)
        return replace(self._state, problem=problem)

    def _read(self, inventory: Inventory) -> _State:
        by_mac = {mac: node for node in inventory.nodes.values() for mac in node.macs}
        booted = [node for node in by_mac.values() if not inventory.installer_of(node.name)]
        profiles = sorted({node.profile for node in booted if node.profile})
        folders = {
            profile: self._images / IMAGES / profile for profile in dict.fromkeys((*profiles, RESCUE, FALLBACK_IMAGE))
        }
        self._notices.watch([self._path.parent, self._images, self._images / IMAGES, *folders.values()])
        images: dict[str, Netboot] = {}
        warnings = []
        for profile, folder in folders.items():
            try:
                images[profile] = parse_netboot((folder / "netboot.ipxe").read_text("utf-8", "replace"))
            except NetbootError as error:
                warnings.append(Problem(str(folder / "netboot.ipxe"), 0, str(error)))
            except OSError:
                pass
        for image in sorted({image_name(node, inventory, images) for node in booted} - {""}):
            absent = [folders[image] / name for name in _FILES if not (folders[image] / name).is_file()]
            warnings += [Problem(str(path), 0, "is missing", warning=True) for path in absent]
        for installer in filter(None, (profile.install for profile in inventory.profiles.values())):
            absent = missing_files(installer, self._images)
            warnings += [Problem(str(path), 0, "is missing", warning=True) for path in absent]
        try:
            site = make_site(inventory)
        except SiteError as error:
            site = None
            warnings.append(Problem(str(self._path), 0, f"{error}; scripts have no menu", warning=True))
        return _State(inventory, by_mac, None, tuple(warnings), images, site)


def _as_seen_from(site: Site, terms: Terms) -> Site:
    """Return the site with the server address from the machine's request, if that is an IP address."""
    name, _, port = terms.host.partition(":")
    if site.https is not None:  # its certificate need not name any other address
        return site
    try:
        if terms.tls:  # `serve --web-ssl`, whose files are of no concern to a script
            site = replace(site, https=Https("", "", int(port or 443)))
        return replace(site, server=IPv4Address(name), http_port=int(port or 80))
    except (AddressValueError, ValueError):
        return site
