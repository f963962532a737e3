"""`plasmatui images`: build the netboot images of the profiles, publish them below the HTTP root, and roll back."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from plasmatui.cli.completion import complete_node
from plasmatui.cli.failure import DONE, FAILED, REFUSED, SOME_FAILED, USAGE, Failure
from plasmatui.cli.group import Group
from plasmatui.cli.images.listing import check_data, check_lines
from plasmatui.cli.images.reporting import shown_bytes, told
from plasmatui.cli.images.signing import prepare_signing
from plasmatui.cli.output import clean, note, print_json, result
from plasmatui.cli.settings import Settings

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Inventory, Pxe
    from plasmatui.pxe.images.check import Check, Image
    from plasmatui.pxe.images.publishing import Deployed
    from plasmatui.pxe.images.store import Store

SOURCE_VARIABLE = "PLASMATUI_INSTALLER_SOURCE"

_directory = click.Path(path_type=Path, file_okay=False)
_root = click.option(
    "--root", type=_directory, metavar="DIR", help="Use this HTTP root instead of the inventory's pxe.assets."
)
_json = click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")


@click.group(cls=Group)
def images() -> None:
    """Fetch, build, check and publish the netboot images."""


def inventory_of(settings: Settings) -> Inventory:
    """Return the inventory. Raises Failure if it is invalid."""
    from plasmatui.cli.inventories import load_inventory

    return load_inventory(settings)


def store_of(settings: Settings, root: Path | None) -> Store:
    """Return the images below the HTTP root. Raises Failure if the inventory is needed and invalid."""
    from plasmatui.pxe.images.store import Store

    return Store(root.absolute() if root is not None else assets_of(inventory_of(settings)))


def assets_of(inventory: Inventory) -> Path:
    """Return the HTTP root. Raises Failure if it lies in the home of another user, who shares the engine."""
    from plasmatui.paths import engine_paths, state_root

    assets = Path(inventory.pxe.assets)
    with contextlib.suppress(OSError):  # no engine is shared
        owner = engine_paths(inventory.path).shared.stat().st_uid
        if owner != os.getuid() and assets.is_relative_to(state_root()):
            message = f"the boot files are in the home of user {owner}, who runs the engine"
            raise Failure(REFUSED, message, "run this command as that user, or set pxe.assets to a shared directory")
    return assets


def _pxe_of(settings: Settings, root: Path | None) -> Pxe | None:
    """Return the inventory's PXE server. With `--root`, images can be published without a valid inventory."""
    try:
        return inventory_of(settings).pxe
    except Failure:
        if root is None:
            raise
        return None


def builds_of(settings: Settings) -> Path:
    """Return the directory with the inventory's image builds."""
    from plasmatui.paths import engine_paths

    return engine_paths(settings.inventory_path()).state / "images"


@images.command()
@click.argument("profiles", nargs=-1, metavar="[PROFILE]...")
@click.option("-o", "--output", type=_directory, metavar="DIR", help="Where to keep builds, by profile.")
@_json
@click.pass_obj
def build(settings: Settings, profiles: tuple[str, ...], output: Path | None, as_json: bool) -> int:
    """Build the profiles' netboot images from the inventory's flake. Without PROFILE, build all.

    Runs nix in this process; ctrl-c stops it. The result is checked and compared with the active version. Use `deploy`
    to publish it.
    """
    from plasmatui.cli.images.build import build_images
    from plasmatui.paths import make_directory
    from plasmatui.pxe.images.store import Store

    inventory = inventory_of(settings)
    place = output.absolute() if output is not None else builds_of(settings)
    if output is None:
        with told():
            make_directory(place)  # below the engine's directory, which must be private even if no engine made it
    return build_images(inventory, Store(Path(inventory.pxe.assets)), profiles, place, as_json=as_json)


@images.command()
@click.argument("profiles", nargs=-1, metavar="[PROFILE]...")
@click.option(
    "--from", "source", default="", metavar="SOURCE", envvar=SOURCE_VARIABLE,
    help=f"URL or directory with the files of a release; also ${SOURCE_VARIABLE}.",
)  # fmt: skip
@_root
@_json
@click.pass_obj
def fetch(settings: Settings, profiles: tuple[str, ...], source: str, root: Path | None, as_json: bool) -> int:
    """Download a prebuilt NixOS installer and publish it. Needs no flake.

    Takes the netboot image of nix-community/nixos-images and adds the public half of the provisioning key. Without
    PROFILE, every node without its own image boots this installer.
    """
    _writable(settings)
    from plasmatui.cli.images.fetch import fetch_images

    done = fetch_images(inventory_of(settings), store_of(settings, root), profiles, source)
    if as_json:
        print_json(_deployed_json(done))
    else:
        result("\n".join(clean(f"{each.profile}: {_deployed_words(each)}") for each in done))
    return DONE


@images.command()
@click.argument("node", shell_complete=complete_node)
@click.option(
    "-o", "--output", required=True, type=click.Path(path_type=Path, dir_okay=False), metavar="FILE",
    help="Where to write it.",
)  # fmt: skip
@click.pass_obj
def iso(settings: Settings, node: str, output: Path) -> int:
    """Write a small ISO that boots NODE without DHCP.

    Use it as a CD or a USB stick. It holds iPXE for BIOS and UEFI, and the node's MACs and address. For a node with
    `boot: cd` and a Redfish BMC, operations create and insert the ISO automatically.
    """
    from plasmatui.cli.images.iso import write_iso

    write_iso(inventory_of(settings), node, output)
    return DONE


@images.command("list")
@click.argument("profiles", nargs=-1, metavar="[PROFILE]...")
@click.option(
    "--plan",
    "nodes",
    type=click.IntRange(1, 100_000),
    metavar="N",
    help="Show how long N nodes need to fetch the images.",
)
@_root
@_json
@click.pass_obj
def list_(settings: Settings, profiles: tuple[str, ...], nodes: int | None, root: Path | None, as_json: bool) -> int:
    """List published versions, and the nodes that booted them.

    Listing the nodes needs an inventory and an already running engine.
    """
    from plasmatui.cli.images.listing import booted_versions, print_versions, version_data

    named = settings.inventory is not None or settings.sim is not None
    inventory = inventory_of(settings) if named or root is None or nodes is not None else None
    store = store_of(settings, root)
    with told():
        versions = [each for each in store.versions() if not profiles or each.profile in profiles]
        own = sorted(profile for profile, name in store.active().items() if not name)
    booted = booted_versions(settings, store) if inventory is not None else None
    rate = inventory.policy.bandwidth if inventory is not None else 0
    if nodes is not None and not rate:
        note("plasmatui: --plan needs `policy.bandwidth` in the inventory to show the time")
    if as_json:
        print_json(
            {
                "root": str(store.root),
                "versions": [version_data(each, booted, nodes, rate) for each in versions],
                "unmanaged": own,
                "nodes": None if booted is None else dict(booted),
            }
        )
        return DONE
    for profile in own:
        note(
            clean(f"plasmatui: {store.images_directory / profile} was not published by plasmatui, so it is left alone")
        )
    if not versions:
        result(clean(f"no versions in {store.versions_directory}"))
        return DONE
    print_versions(versions, booted, nodes, rate)
    return DONE


@images.command()
@click.argument("targets", nargs=-1, metavar="[DIR|VERSION]...")
@_root
@_json
@click.pass_obj
def verify(settings: Settings, targets: tuple[str, ...], root: Path | None, as_json: bool) -> int:
    """Verify images byte by byte.

    Checks kernel, complete initrd, script, manifest and file modes.

    Takes a directory with a build, or published versions. Default: the active versions and the rendered boot script.
    Unpacks nothing to disk and changes nothing.
    """
    from plasmatui.pxe.images.check import check_boot_script, check_image, check_version

    directories = [Path(each) for each in targets if "/" in each or Path(each).is_dir()]
    names = [each for each in targets if Path(each) not in directories]
    found: dict[str, Image] = {}
    script: list[Check] = []
    with told(), shown_bytes("images", 0) as tick:
        for directory in directories:
            if not directory.is_dir():
                raise Failure(USAGE, f"{directory} is not a directory", "name a build's directory, or a version")
            found[str(directory)] = check_image(directory, tick)
        if names or not targets:
            store = store_of(settings, root)
            versions = [store.find(each) for each in names] or [each for each in store.versions() if each.active]
            found |= {version.name: check_version(store, version, tick) for version in versions}
            script = check_boot_script(store) if not targets else []
    if as_json:
        print_json(
            {
                "images": {name: check_data(image) for name, image in found.items()},
                "boot_script": [{"ok": check.ok, "message": check.message} for check in script],
            }
        )
    else:
        for name, image in found.items():
            result(clean(f"{name}: {'can be booted' if image.bootable else 'cannot be booted'}"))
            result("\n".join(check_lines(image.checks)))
        if script:
            result("boot script:\n" + "\n".join(check_lines(tuple(script))))
        if not found:
            note("plasmatui: no version is active")
    wrong = sum(not image.bootable for image in found.values())
    if any(check.ok is False for check in script):
        return FAILED
    return FAILED if wrong and wrong == len(found) else SOME_FAILED if wrong else DONE


@images.command()
@click.argument("sources", nargs=-1, metavar="[PROFILE|DIR]...")
@click.option(
    "--profile", default="", metavar="PROFILE", help="Profile of the image, if its directory does not name one."
)
@click.option(
    "--keep", type=click.IntRange(1, 1000), metavar="N", default=5, show_default=True, help="Versions to keep."
)
@click.option("--no-activate", is_flag=True, help="Only publish. Machines still boot the active version.")
@_root
@_json
@click.pass_obj
def deploy(
    settings: Settings,
    sources: tuple[str, ...],
    profile: str,
    keep: int,
    no_activate: bool,
    root: Path | None,
    as_json: bool,
) -> int:
    """Publish images as new versions, and activate them.

    PROFILE names a result of `images build`. DIR is a directory with bzImage, initrd and netboot.ipxe. Default: all
    builds. Images that cannot boot are refused. Each image is published completely or not at all.
    """
    _writable(settings)
    from plasmatui.pxe.images.publishing import deploy as publish

    directories = _sources(settings, sources)
    if profile and len(directories) != 1:
        raise Failure(USAGE, "--profile can be used with only one image", "deploy one DIR at a time")
    store = store_of(settings, root)
    with told():
        signer = prepare_signing(pxe, store) if (pxe := _pxe_of(settings, root)) is not None else None
    done: list[Deployed] = []
    for directory in directories:
        with told(), shown_bytes(f"{directory.name}", _work(directory)) as tick:
            done.append(
                publish(store, directory, profile, activate=not no_activate, keep=keep, tick=tick, signer=signer)
            )
        if not as_json:
            each = done[-1]
            result(clean(f"{each.profile}: {_deployed_words(each)}"))
    if as_json:
        print_json(_deployed_json(done))
    if not no_activate:
        _warn_of_script(store)
    return DONE


def _deployed_json(done: list[Deployed]) -> dict[str, Any]:
    return {
        "deployed": [
            {
                "profile": each.profile,
                "version": each.version,
                "existed": each.existed,
                "active": each.active,
                "before": each.before or None,
                "removed": list(each.removed),
            }
            for each in done
        ]
    }


def _deployed_words(each: Any) -> str:
    words = f"{each.version} {'already published' if each.existed else 'published'}"
    if each.active:
        words += f", active{f' (before: {each.before})' if each.before and each.before != each.version else ''}"
    return words + (f", removed {', '.join(each.removed)}" if each.removed else "")


def _writable(settings: Settings) -> None:
    from plasmatui.cli.engine_link import require_writable

    require_writable(settings)


def _work(directory: Path) -> int:
    """Return the bytes that a deployment reads: twice for verification, once for the copy."""
    with contextlib.suppress(OSError):
        return 3 * sum(
            path.stat().st_size for path in directory.iterdir() if path.name in ("bzImage", "Image", "initrd")
        )
    return 0


def _sources(settings: Settings, sources: tuple[str, ...]) -> list[Path]:
    """Return the source directories. Raises Failure if one does not exist."""
    found = []
    for source in sources:
        builds = builds_of(settings) if "/" not in source else None
        places = [Path(source)] if builds is None else [builds / source, Path(source)]
        directory = next((place for place in places if (place / "netboot.ipxe").exists()), None)
        if directory is None:
            where = " or ".join(str(place) for place in places)
            raise Failure(USAGE, f"no image in {where}", f"plasmatui images build {source if builds else ''}".rstrip())
        found.append(directory)
    if not sources:
        builds = builds_of(settings)
        found = sorted(path.parent for path in builds.glob("*/netboot.ipxe"))
        if not found:
            raise Failure(USAGE, f"nothing is built in {builds}", "plasmatui images build")
    return found


@images.command()
@click.argument("version", metavar="VERSION")
@_root
@_json
@click.pass_obj
def activate(settings: Settings, version: str, root: Path | None, as_json: bool) -> int:
    """Make VERSION the image that machines of its profile boot."""
    _writable(settings)
    from plasmatui.pxe.images.publishing import activate as switch

    store = store_of(settings, root)
    with told():
        found = store.find(version)
        before = switch(store, found)
    return _switched(store, found.profile, before, found.name, as_json)


@images.command()
@click.argument("profile", metavar="PROFILE")
@_root
@_json
@click.pass_obj
def rollback(settings: Settings, profile: str, root: Path | None, as_json: bool) -> int:
    """Roll the image of PROFILE back to the previous version."""
    _writable(settings)
    from plasmatui.pxe.images.publishing import rollback as switch_back

    store = store_of(settings, root)
    with told():
        before, after = switch_back(store, profile)
    return _switched(store, profile, before, after, as_json)


def _switched(store: Store, profile: str, before: str, after: str, as_json: bool) -> int:
    if as_json:
        print_json({"profile": profile, "before": before or None, "active": after})
    else:
        result(clean(f"{profile}: {before or 'nothing'} -> {after}"))
    _warn_of_script(store)
    return DONE


def _warn_of_script(store: Store) -> None:
    """Warn if the rendered boot script does not match the active version."""
    from plasmatui.pxe.images.check import script_warnings

    for warning in script_warnings(store):
        note(clean(f"plasmatui: warning: {warning}"))
