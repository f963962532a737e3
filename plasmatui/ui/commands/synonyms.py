"""Find an action by the names that other tools give it."""

from __future__ import annotations

from plasmatui.ui.commands.action import Action

SYNONYMS = {
    "all": "menu actions",
    "back": "close",
    "backup": "save snapshot",
    "bootdev": "pxe disk bios uefi setup menu override",
    "boot": "netboot pxe start",
    "cancel": "stop abort kill",
    "certs": "tls renew",
    "columns": "fields",
    "console": "serial sol attach tty",
    "consoles": "sol tty",
    "copy": "yank clipboard",
    "docs": "manual guide setup configure",
    "drain": "cordon evacuate maintenance",
    "editor": "edit vim nano inventory",
    "enrol": "adopt register",
    "event_before": "history",
    "filter": "search find grep",
    "follow": "tail pause",
    "freeze": "pause stop",
    "hold": "pause resume",
    "identify": "locate blink lamp led uid beacon find",
    "install": "deploy provision nixos-anywhere",
    "legend": "symbols icons glyphs colours colors meaning",
    "lock": "reserve protect unlock",
    "log": "audit history",
    "logs": "tail journal dhcp tftp http",
    "mark": "select",
    "mark_all": "select",
    "mouse": "click select",
    "note": "comment label",
    "notices": "notifications toasts history messages",
    "open": "describe details show",
    "operations": "jobs tasks",
    "order": "sort",
    "pager": "less more view",
    "power": "on off shutdown poweroff reset cycle restart reboot halt",
    "problems": "errors alerts findings",
    "quit": "exit leave",
    "range": "select",
    "reboot": "restart maintenance firmware fwupd flash apt apt-get dnf zypper packages patch debian ubuntu",
    "recover": "repair fix heal",
    "refresh": "reload poll update",
    "reprovision": "reinstall erase wipe delete remove replace retire",
    "rescue": "chroot live",
    "restore": "import",
    "retry": "again repeat repair remedy recipe replace dead disk drive supply psu fan part",
    "rollback": "undo revert downgrade generations",
    "save": "export download write",
    "search": "find grep",
    "sensors": "temperatures fans voltages psu sdr",
    "shell": "ssh login terminal",
    "silence": "mute unmute unsilence silencing ignore acknowledge snooze alarm alert part",
    "ssh_command": "ssh execute pdsh clush parallel several many",
    "theme": "colours colors dark light",
    "sshkeys": "ssh",
    "undrain": "uncordon resume",
    "unmark": "deselect",
    "update": "upgrade deploy switch",
    "who": "users sessions",
    "zone": "timezone clock utc",
    "write": "type input",
    "write_all": "broadcast synchronize",
}
"""Names of actions in other tools, by the end of the action id. Used in the finder and the command line."""


def searched(action: Action) -> str:
    """Return all text that a search for an action covers, in lower case."""
    also = SYNONYMS.get(action.id.partition(".")[2], "")
    return f"{action.title} {action.id} {action.word} {action.help} {also}".lower()
