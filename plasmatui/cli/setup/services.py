"""The step of `plasmatui setup` that needs root: start engine and boot servers under systemd."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Sequence
from typing import Final

import click

from plasmatui.cli.engine import ask_status, stop_engine
from plasmatui.cli.engine_link import run_async
from plasmatui.cli.failure import FAILED, REFUSED, Failure
from plasmatui.cli.output import LiveLine, clean, note
from plasmatui.cli.settings import Settings
from plasmatui.cli.setup.downloads import keep_download_settings
from plasmatui.cli.setup.questions import Questions
from plasmatui.client.errors import NOBODY
from plasmatui.inventory.inventory import Inventory, Pxe
from plasmatui.model import wire
from plasmatui.pxe.builtin.status import NOT_RUNNING, Status, read_status
from plasmatui.setup import host, nixos, services
from plasmatui.setup.files import Files
from plasmatui.setup.firewall import Opening, find_opening

START_TIMEOUT: Final = 60.0
"""Seconds for the boot servers to start. Their probe for other DHCP servers takes six."""

_LATER: Final = "try again when they have finished, or run `plasmatui engine stop --force` and then this command"


class DeclinedError(Exception):
    """The user did not let root run the script."""


def start_services(
    settings: Settings,
    inventory: Inventory,
    files: Files,
    questions: Questions,
    packages: str,
    *,
    wanted: bool,
    http_proxy: bool | None = None,
) -> bool:
    """Install and start the units unless they run, and report what the boot servers found. Return False if they were
    wanted and do not work. `packages`: more lines for root.

    Raises:
        Failure, DeclinedError
    """
    pxe = inventory.pxe
    if not pxe.builtin:
        return _start_engine(settings, inventory, files, questions, packages, wanted=wanted, http_proxy=http_proxy)
    capabilities, opening = host.serve_capabilities(inventory), find_opening(inventory)
    if wanted and nixos.is_nixos():
        _keep_download_settings_for_module(files, questions, http_proxy)
        _refuse_taken_port(pxe, files)
        if read_status(pxe).error == NOT_RUNNING:
            _explain_module(inventory, files)
            return False
    elif wanted and services.SYSTEMD.is_dir():
        units = services.Services(files.inventory, files.environment, capabilities=capabilities, opening=opening)
        _refuse_foreign_units(units)
        if services.SERVE not in units.orphaned():  # otherwise that unit has the port, until it is replaced
            _refuse_taken_port(pxe, files)
        has_new_variables = keep_download_settings(files, questions, http_proxy, has_units=bool(units.installed()))
        # The engine gets them, and the group of nix's users, by a restart.
        if packages or has_new_variables or not units.are_current():
            try:
                _install(units, opening, packages, settings, files, questions)
            except DeclinedError:
                _explain_by_hand(capabilities, opening)
                raise
    else:
        if http_proxy is not None:  # a unit of the user's may read the same file
            keep_download_settings(files, questions, http_proxy)
        if packages:
            _confirm(packages, questions)
            run_as_root(packages)
        if wanted:
            note("This host does not run systemd.")
        _explain_by_hand(capabilities, opening)
        return not wanted
    return _report(pxe)


def _start_engine(
    settings: Settings,
    inventory: Inventory,
    files: Files,
    questions: Questions,
    packages: str,
    *,
    wanted: bool,
    http_proxy: bool | None,
) -> bool:
    """Do the same as `start_services` for a site without boot servers."""
    if wanted and nixos.is_nixos():
        _keep_download_settings_for_module(files, questions, http_proxy)
        if host.unit_is("is-active", services.engine_unit(files.inventory) or services.ENGINE):
            return True
        _explain_module(inventory, files)
        return False
    if wanted and services.SYSTEMD.is_dir():
        units = services.Services(files.inventory, files.environment, serves=False)
        _refuse_foreign_units(units)
        has_new_variables = keep_download_settings(files, questions, http_proxy, has_units=bool(units.installed()))
        if packages or has_new_variables or not units.are_current():
            _install(units, None, packages, settings, files, questions)
        return True
    if http_proxy is not None:
        keep_download_settings(files, questions, http_proxy)
    if packages:
        _confirm(packages, questions)
        run_as_root(packages)
    note("No unit starts the engine. To monitor the servers while you are away, keep `plasmatui engine run` running.")
    return True


def _keep_download_settings_for_module(files: Files, questions: Questions, http_proxy: bool | None) -> None:
    unit = services.engine_unit(files.inventory)
    if keep_download_settings(files, questions, http_proxy, has_units=unit is not None) and unit is not None:
        note(clean(f"The engine needs {files.environment} as services.plasmatui.environmentFile."))
        note(f"If it has that already, run: sudo systemctl restart {unit}")


def _refuse_foreign_units(units: services.Services) -> None:
    if foreign := units.foreign():
        hint = (
            "use --no-services and a unit of your own. Or remove these units, and run plasmatui setup again: "
            f"sudo systemctl disable --now {' '.join(path.name for path in foreign)}; "
            f"sudo rm {' '.join(map(str, foreign))}"
        )
        raise Failure(REFUSED, f"{foreign[0]} belongs to another inventory or user; it is not replaced", hint)


def _install(
    units: services.Services,
    opening: Opening | None,
    packages: str,
    settings: Settings,
    files: Files,
    questions: Questions,
) -> None:
    linger = services.needs_linger()
    script = packages + units.install_script(linger=linger, opened=files.record.opened)
    if services.SERVE in units.texts:
        note("\nThe engine and boot servers will run as you, and start with this host.")
    else:
        note("\nThe engine will run as you, and start with this host.")
    if opening is not None:
        note(f"The firewall {opening.firewall} is active, and must allow traffic from the machines on {opening.card}.")
    _confirm(script, questions)
    stop_idle_engine(settings)
    files.record.linger |= linger
    needed = [opening] if opening else []
    files.record.opened = list(dict.fromkeys((*files.record.opened, *needed)))  # the script may fail halfway
    files.save()
    run_as_root(script)
    files.record.opened = needed
    files.save()


def _confirm(script: str, questions: Questions) -> None:
    note("That needs root once:\n")
    show_script(script)
    if not questions.confirm("Run this as root?", default=True):
        raise DeclinedError


def _explain_module(inventory: Inventory, files: Files) -> None:
    note("\nThis host runs NixOS. Add plasmatui to the inputs of its flake, and these lines to its configuration:\n")
    show_script(nixos.module_lines(files, inventory))
    if inventory.pxe.builtin:
        note("They start the engine and boot servers as you, and open the firewall on that interface.")
    note("Then run `plasmatui engine stop`, `sudo nixos-rebuild switch`, and `plasmatui setup` again.")


def _report(pxe: Pxe) -> bool:
    status = _wait(pxe)
    if status.ready:
        note(clean(f"{pxe.interface}: {status.summary}"))
    for fault in status.faults:
        note(clean(f"{'warning' if fault.warning else 'error'}: {fault.cause} {fault.remedy}"))
    if not status.ready:
        note(f"The boot servers are not ready. Their messages: sudo journalctl -u {services.SERVE}")
    return status.ready


def _explain_by_hand(capabilities: Sequence[str], opening: Opening | None) -> None:
    note(f"Machines can boot while `plasmatui serve` runs as this user, with {' and '.join(capabilities)}.")
    if opening is not None:
        note(f"The firewall {opening.firewall} is active. To allow traffic from the machines, run as root:\n")
        show_script(opening.open_script())


def _refuse_taken_port(pxe: Pxe, files: Files) -> None:
    if read_status(pxe).error == NOT_RUNNING and host.port_is_taken(pxe.http_port, pxe.interface):
        free = host.free_port(pxe.http_port, pxe.interface)
        hint = f"stop that program, or add `http_port: {free}` to `pxe` in {files.inventory}; then run plasmatui setup"
        raise Failure(FAILED, f"the boot servers cannot start: another program is using TCP port {pxe.http_port}", hint)


def show_script(script: str) -> None:
    # Not by `note`, which would add global options to the commands in it.
    click.echo("".join(f"    {line}\n" for line in script.splitlines()), err=True)


def run_as_root(script: str) -> None:
    argv = services.root_command(script)
    try:
        code = subprocess.run(argv, check=False).returncode
    except OSError as error:
        raise Failure(FAILED, f"{argv[0]}: {error.strerror}", "have root run the lines above, then try again") from None
    if code:
        raise Failure(
            FAILED,
            f"the lines for root failed with exit code {code}",
            "run the command again. The steps that succeeded are kept",
        )


def stop_idle_engine(settings: Settings) -> None:
    """Stop the engine if it runs. Raises Failure if it has operations."""
    status = run_async(ask_status(settings))
    if isinstance(status, wire.EngineStatus):
        if status.running:
            numbers = ", ".join(map(str, status.running))
            raise Failure(
                REFUSED,
                f"the engine must be stopped, but these operations are still running: {numbers}",
                _LATER,
            )
    elif isinstance(status.__cause__, NOBODY):
        return
    try:
        run_async(stop_engine(settings, force=False))
    except Failure as failure:  # an engine of another version words its own refusal, with an option of `engine stop`
        raise Failure(
            failure.code, f"`plasmatui engine stop` failed: {failure.message}", failure.hint or _LATER
        ) from None


def _wait(pxe: Pxe) -> Status:
    line, deadline = LiveLine(), time.monotonic() + START_TIMEOUT
    try:
        while not (status := read_status(pxe)).ready and status.error in (None, NOT_RUNNING):
            if time.monotonic() > deadline:
                break
            line.show("starting" if pxe.http_only else f"looking for other DHCP servers on {pxe.interface}")
            time.sleep(0.2)
    finally:
        line.clear()
    return status
