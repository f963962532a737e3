"""The steps of `plasmatui setup`: inventory, installer, services. Each is left out if it is done already."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from plasmatui.base.host_nics import Card, cards
from plasmatui.certs.sshkeys import KeyFileError, default_keys
from plasmatui.cli.engine_link import refresh_running_engine, run_async
from plasmatui.cli.failure import FAILED, USAGE, Failure
from plasmatui.cli.images.fetch import fetch_images
from plasmatui.cli.images.images import SOURCE_VARIABLE
from plasmatui.cli.inventories import refuse_wrong_inventory
from plasmatui.cli.output import clean, note, table
from plasmatui.cli.settings import NoInventoryError, Settings
from plasmatui.cli.setup.adding import add_machines
from plasmatui.cli.setup.domains import default_lines
from plasmatui.cli.setup.machines import ask_firmware, ask_machines, names_servers, save_passwords
from plasmatui.cli.setup.network import offer_network
from plasmatui.cli.setup.nix import finish_nix, offer_nix
from plasmatui.cli.setup.questions import NONE, Answers, Questions
from plasmatui.cli.setup.rack import Rack
from plasmatui.cli.setup.servers import ARM_PROFILE, authorize
from plasmatui.cli.setup.services import DeclinedError, start_services
from plasmatui.cli.setup.without_dhcp import ask_addresses, may_answer_dhcp, report_isos
from plasmatui.importing import write
from plasmatui.inventory.inventory import BUILTIN, NO_DHCP, Inventory, Pxe
from plasmatui.inventory.ranges import fold
from plasmatui.inventory.secrets import secrets_in
from plasmatui.inventory.sections.consoles import NO_CONSOLE
from plasmatui.inventory.text.edit import EditError, Value, checked
from plasmatui.paths import UnsafeDirectoryError, is_there
from plasmatui.pxe.images.repair import repair_installers
from plasmatui.pxe.images.store import Store
from plasmatui.setup.environment_file import EnvironmentFile
from plasmatui.setup.files import Files, setting_lines
from plasmatui.setup.host import free_port
from plasmatui.setup.missing import find_missing, usable_images
from plasmatui.setup.relocation import moved_paths, settings_in, take_over_host_keys
from plasmatui.setup.services import ENGINE, ServiceError, engine_unit

_ACCEPT_NEW: Final = "accept-new"

KEPT_GENERATIONS = 10
"""Garbage collection frees only the systems whose generations were deleted."""


def set_up(settings: Settings, answers: Answers, questions: Questions) -> tuple[Settings, bool]:
    """Return the settings that select the inventory, and whether machines can boot now. Raises Failure."""
    files = Files(inventory_place(settings))
    settings = replace(settings, inventory=files.inventory)
    with reported():
        if is_there(files.inventory):
            _follow_move(files, answers, questions)
            complete = _extend_inventory(files, answers, questions)
        else:
            complete = _create_inventory(files, answers, questions)
        questions.report_unused(answers)
        inventory = refuse_wrong_inventory(files.inventory)
        take_over_host_keys(inventory)
        offer_network(inventory, questions)
        files.ignore_secrets(inventory)
        run_async(refresh_running_engine(settings))
        if inventory.pxe.builtin:
            complete &= _fetch_installer(inventory, answers)
        elif files.has_setting("pxe"):  # servers were added to a site whose services are the user's own
            return settings, complete
        if not answers.no_services:
            _keep_variables(inventory, files, questions)
        nix = offer_nix(inventory, answers, questions)
        packages = nix.root_script() if nix else ""
        try:
            complete &= start_services(
                settings,
                inventory,
                files,
                questions,
                packages,
                wanted=not answers.no_services,
                http_proxy=answers.http_proxy,
            )
        except DeclinedError:
            return settings, False
        complete &= finish_nix(nix, files, answers)
        if nix is not None:  # the inventory may have got `tools`
            run_async(refresh_running_engine(settings))
        complete &= report_isos(inventory)
        if names_servers(answers.machines) and not questions.interactive:
            note("Next: `plasmatui setup flake`, and then `plasmatui install --kexec NODE`.")
    return settings, complete


def inventory_place(settings: Settings) -> Path:
    """Return the inventory that commands find, or else the place at which they will."""
    try:
        return settings.engine_inventory()
    except NoInventoryError as error:
        if error.starter is None:
            raise
        return error.starter.resolve()


@contextlib.contextmanager
def reported() -> Iterator[None]:
    """Turn errors of writing into failures of the command."""
    try:
        yield
    except (EditError, KeyFileError, ServiceError, UnsafeDirectoryError) as error:
        raise Failure(FAILED, str(error)) from None
    except OSError as error:
        if error.filename is None:
            raise
        raise Failure(FAILED, f"{error.filename}: {error.strerror}") from None


def _create_inventory(files: Files, answers: Answers, questions: Questions) -> bool:
    """Return False if a machine was left out. Nothing is written before the last question is answered."""
    rack = ask_machines(answers, questions)
    if rack.is_ssh_only:
        return _create_inventory_of_servers(rack, files)
    firmware = ask_firmware(rack, answers, questions)
    bmcs = [machine.bmc.address for machine in rack.machines if machine.bmc]
    dhcp = may_answer_dhcp(rack.machines, answers, questions)
    card, pxe = _ask_network(bmcs, answers, questions, rack.card, dhcp=dhcp)
    settings = {"pxe": pxe}
    if not dhcp:
        machines, settings["networks"] = ask_addresses(rack.machines, card, answers, questions)
        rack = replace(rack, machines=machines)
    own_key = not (rack.imported and default_keys())  # running systems know only the user's keys
    ssh: dict[str, Value] = {"key": files.portable(files.key)} if own_key else {}
    if ssh := ssh | _ask_trust(rack.without_console, answers, questions):
        settings["ssh"] = ssh
    if not rack.imported:  # the generations of a fleet that is taken over are not ours to delete
        settings["keep_generations"] = KEPT_GENERATIONS
    login = write.Login.of(rack.machines)
    references = write.References.of(rack.machines, login, files.passwords, files.inventory.parent)
    settings["pxe"] = _with_known_proxy(settings["pxe"], rack)
    more = (*(default_lines(rack.libvirt) if rack.libvirt else ()), *setting_lines(settings))
    text = write.inventory(
        rack.machines, rack.domain, "plasmatui setup", references, firmware=firmware, more=more, own=rack.own
    )
    checked(files.inventory, text)
    files.record.servers = True
    save_passwords(references, files)
    if own_key:
        files.create_key()
    files.create_inventory(text)
    for path in (files.inventory, *references.files, *([files.key] if own_key else [])):
        note(clean(f"wrote {path}"))
    return rack.complete


def _create_inventory_of_servers(rack: Rack, files: Files) -> bool:
    """Such a site has no boot servers."""
    settings: dict[str, Value] = {"ssh": {"key": files.portable(files.key)}, "keep_generations": KEPT_GENERATIONS}
    if any(keys.get("profile") == ARM_PROFILE for keys in rack.own.values()):
        settings["profiles"] = {ARM_PROFILE: {"arch": "arm64"}}
    text = write.inventory(rack.machines, "", "plasmatui setup", more=setting_lines(settings), own=rack.own)
    checked(files.inventory, text)
    files.create_key()
    files.create_inventory(text)
    for path in (files.inventory, files.key):
        note(clean(f"wrote {path}"))
    return authorize(rack.to_authorize, refuse_wrong_inventory(files.inventory)) and rack.complete


def _follow_move(files: Files, answers: Answers, questions: Questions) -> None:
    """Correct the paths and the card that a copied inventory names, if this host does not have them."""
    pxe = refuse_wrong_inventory(files.inventory).pxe
    changes = files.change_settings(lambda root: moved_paths(root, files.inventory.parent))
    if pxe.builtin and pxe.interface not in {card.name for card in cards()}:
        note(clean(f"The inventory names the interface {pxe.interface}, which has no address on this host."))
        if answers.interface not in (None, pxe.interface) or (
            questions.interactive and questions.confirm("Choose another interface?", default=True)
        ):
            name = _ask_card((), answers, questions).name
            changes |= files.change_settings(
                lambda root: {value: name for keys, value in settings_in(root) if keys == ("pxe", "interface")}
            )
        elif answers.interface is None:
            note("To choose another one: plasmatui setup --interface NAME")
    for old, new in changes.items():
        note(clean(f"changed {old} to {new} in {files.inventory}"))


def _extend_inventory(files: Files, answers: Answers, questions: Questions) -> bool:
    inventory = refuse_wrong_inventory(files.inventory)
    pxe = inventory.pxe
    if not pxe.builtin and _needs_no_boot_servers(inventory, files, answers):
        return add_machines(inventory, files, answers, questions)
    if files.has_setting("pxe") and not pxe.builtin:
        hint = (
            "keep them (`plasmatui help pxe`) and add machines with plasmatui discover, "
            "or remove `pxe` from the inventory and "
            "run plasmatui setup again"
        )
        raise Failure(USAGE, "the inventory already describes your own boot servers, so nothing was changed", hint)
    if pxe.builtin and (answers.interface not in (None, pxe.interface) or answers.proxy not in (None, pxe.proxy)):
        raise Failure(
            USAGE,
            "the inventory already has a different pxe.interface or pxe.proxy, so nothing was changed",
            "edit the inventory",
        )
    if pxe.builtin and answers.dhcp is pxe.http_only:
        raise Failure(
            USAGE, "the inventory already has a different pxe.dhcp, so nothing was changed", "edit the inventory"
        )
    if answers.addresses and not pxe.http_only:
        raise Failure(
            USAGE,
            "--addresses works only for a new inventory, so nothing was changed",
            "give each node a provisioning_ip",
        )
    settings: dict[str, Value] = {}
    if not pxe.builtin:
        bmcs = [bmc.address for bmc in inventory.bmcs.values()]
        _, settings["pxe"] = _ask_network(bmcs, answers, questions, dhcp=may_answer_dhcp((), answers, questions))
        files.record.servers = True
    if not files.has_setting("ssh"):
        # Only the first set-up asks, since nothing records a no.
        ssh = _ask_trust(() if pxe.builtin else _without_console(inventory), answers, questions)
        if not default_keys():
            ssh["key"] = files.portable(files.key)
            files.create_key()
        if ssh:
            settings["ssh"] = ssh
    elif answers.trust_installers not in (None, inventory.ssh.host_keys == _ACCEPT_NEW):
        raise Failure(
            USAGE, "the inventory already has a different ssh.host_keys, so nothing was changed", "edit the inventory"
        )
    if settings:
        files.add_settings(settings)
        note("\n".join(clean(f"added {line}") for line in setting_lines(settings)))
    return add_machines(refuse_wrong_inventory(files.inventory), files, answers, questions)


def _needs_no_boot_servers(inventory: Inventory, files: Files, answers: Answers) -> bool:
    if answers.machines is not None:
        return names_servers(answers.machines)
    unit = engine_unit(files.inventory)
    # The NixOS module may have been enabled before any set-up.
    was_set_up = unit == ENGINE or (unit is not None and bool(files.record.created or files.record.added))
    is_set_up_without = was_set_up and not files.record.servers
    only_servers = bool(inventory.nodes) and all(map(inventory.is_ssh_only, inventory.nodes))
    return answers.interface is None and not files.has_setting("pxe") and (only_servers or is_set_up_without)


def _with_known_proxy(pxe: Value, rack: Rack) -> Value:
    """Write down what libvirt says about DHCP. No probe can find it out while all virtual machines are off."""
    if isinstance(pxe, dict) and (pxe["dhcp"], pxe["interface"]) == (BUILTIN, rack.card) and rack.has_dhcp is not None:
        return pxe | {"proxy": pxe.get("proxy", rack.has_dhcp)}
    return pxe


def _without_console(inventory: Inventory) -> list[str]:
    return [
        name
        for name in inventory.nodes
        if (console.kind == NO_CONSOLE if (console := inventory.consoles.get(name)) else name not in inventory.bmcs)
    ]


def _ask_trust(without_console: Sequence[str], answers: Answers, questions: Questions) -> dict[str, Value]:
    """Return the settings of `ssh` for installers whose host key no console can show. `--yes` does not trust them."""
    trust = answers.trust_installers
    if trust is None and without_console and questions.interactive:
        note(clean(f"No console can show the SSH host key of the installer on {fold(without_console)}."))
        note("Each boot then asks you to compare that key. Or plasmatui can trust the first key that answers, for all")
        note("installers. Any device in the machines' network could then pose as one, and get a node's secrets.")
        trust = questions.confirm("Trust installers on first use?", default=False)
    return {"host_keys": _ACCEPT_NEW} if trust else {}


def _ask_network(
    bmcs: Sequence[str], answers: Answers, questions: Questions, sure: str = "", *, dhcp: bool
) -> tuple[Card, Value]:
    """Return the machines' card and the inventory's `pxe`."""
    card = _ask_card(bmcs, answers, questions, sure)
    pxe: dict[str, Value] = {"dhcp": BUILTIN if dhcp else NO_DHCP, "interface": card.name}
    if (port := free_port(Pxe.http_port, card.name)) != Pxe.http_port:
        note(f"Another program is using TCP port {Pxe.http_port}, so the boot servers will use {port}.")
        pxe["http_port"] = port
    if answers.proxy is not None:
        pxe["proxy"] = answers.proxy
    return card, pxe


def _ask_card(bmcs: Sequence[str], answers: Answers, questions: Questions, sure: str = "") -> Card:
    """`sure`: the card that the machines are known to be plugged into. Otherwise one of several cards is suggested to
    a person, and none is chosen for a script."""
    known = {card.name: card for card in cards()}
    if not known:
        raise Failure(
            FAILED,
            "no network interface of this host has an IPv4 address",
            "give one to the interface that the machines boot from",
        )

    def parse(name: str) -> str:
        if name not in known:
            raise ValueError(f"found {name[:40]!a}, expected an interface with an IPv4 address: {', '.join(known)}")
        return name

    if questions.interactive and answers.interface is None:
        note(table(("INTERFACE", "ADDRESS", ""), ((c.name, str(c.address), _remarks(c, bmcs)) for c in known.values())))
    likely = [card.name for card in known.values() if card.carrier and not _has_bmcs(card, bmcs)]
    usual = next(iter(known)) if len(known) == 1 else likely[0] if len(likely) == 1 and questions.interactive else None
    if sure in known:
        usual = sure
    elif sure and answers.interface is None:
        note(clean(f"The machines are plugged into {sure}, which has no address here. Is their network started?"))
        usual = None
    return known[questions.ask("Interface that the machines boot from", "--interface", answers.interface, parse, usual)]


def _has_bmcs(card: Card, bmcs: Sequence[str]) -> bool:
    for address in bmcs:
        with contextlib.suppress(ValueError):  # a name
            if ip_address(address) in card.address.network:
                return True
    return False


def _remarks(card: Card, bmcs: Sequence[str]) -> str:
    remarks = {
        "network of the BMCs": _has_bmcs(card, bmcs),
        f"router {card.gateway}": card.gateway is not None,
        "no link": not card.carrier,
    }
    return ", ".join(text for text, true in remarks.items() if true)


def _fetch_installer(inventory: Inventory, answers: Answers) -> bool:
    """A download that fails does not stop the set-up: BMCs and consoles work without an installer."""
    for message in repair_installers(Store(Path(inventory.pxe.assets))):
        note(clean(message))
    if answers.installer == NONE or not (find_missing(inventory).image or not usable_images(inventory)):
        if answers.installer not in (None, NONE, os.environ.get(SOURCE_VARIABLE)):
            note("warning: --installer has no effect, because no image is missing. Use `plasmatui images fetch`.")
        return True
    note("fetching the NixOS installer")
    try:
        fetch_images(inventory, Store(Path(inventory.pxe.assets)), (), answers.installer or "")
    except Failure as failure:
        note(f"{failure.message}\nnext: {failure.hint}" if failure.hint else failure.message)
        return False
    return True


def _keep_variables(inventory: Inventory, files: Files, questions: Questions) -> None:
    """An engine under systemd does not have the user's variables, so secrets in them go into a private file."""
    names = sorted({secret.env for secret in secrets_in(inventory) if secret.env})
    if names and _lacks_secrets(files.environment):
        values = {name: os.environ.get(name) or questions.secret(f"Value of {name}", f"${name}") for name in names}
        files.create_environment(values)
        note(clean(f"wrote {files.environment}, with {', '.join(names)}"))


def _lacks_secrets(environment: Path) -> bool:
    if not is_there(environment):
        return True
    return os.access(environment, os.R_OK) and EnvironmentFile(environment).has_only_download_settings
