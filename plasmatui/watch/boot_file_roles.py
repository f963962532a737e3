"""Find what the files of a boot are: loader, script, kernel or initial RAM disk."""

from __future__ import annotations

from plasmatui.model.boot import SignalKind
from plasmatui.watch.boot_file_names import Role, is_beside, path_of, role_of
from plasmatui.watch.facts import BootFacts, is_boot_client

FETCHES = (
    SignalKind.HTTP_REQUEST,
    SignalKind.HTTP_PROGRESS,
    SignalKind.TFTP_REQUEST,
    SignalKind.IPXE_FETCH,
    SignalKind.IPXE_FETCHED,
)
HTTP = frozenset({SignalKind.HTTP_REQUEST, SignalKind.HTTP_PROGRESS})


def roles_of(facts: BootFacts) -> dict[str, Role]:
    """Find the role of each file, by name or else by order: iPXE fetches a script, then a kernel, then initrds.
    If a script or loader follows, files that were guessed by order were scripts, too."""
    roles: dict[str, Role] = {}
    level = 0
    by_path: dict[str, Role] = {}
    guessed: list[str] = []
    for mark in facts.find(*FETCHES, SignalKind.IPXE_ERROR):
        file = mark.first.file
        if not file or (mark.kind in HTTP and not is_boot_client(mark.first)):
            continue
        role = role_of(file)
        if role is Role.UNKNOWN and (mark.kind is not SignalKind.TFTP_REQUEST):
            path = path_of(file)  # servers log the path, the console shows the URL
            role = (Role.SCRIPT, Role.KERNEL, Role.INITRD)[min(level, 2)]
            role = by_path.setdefault(path, Role.SCRIPT if is_beside(file) else role)
            roles[file] = role
            guessed.append(file)
        elif role in (Role.SCRIPT, Role.LOADER) and guessed:
            roles.update(dict.fromkeys(guessed, Role.SCRIPT))
            by_path.update(dict.fromkeys(map(path_of, guessed), Role.SCRIPT))
            guessed.clear()
            level = min(level, 1)
        if role is not Role.UNKNOWN and role is not Role.LOADER:
            level = max(level, {Role.SCRIPT: 1, Role.KERNEL: 2, Role.INITRD: 2}[role])
    return roles
