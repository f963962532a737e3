"""Old import paths of moved modules. They still work, with a DeprecationWarning. This module is loaded when one is
used."""

from __future__ import annotations

import importlib
import sys
import warnings
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from importlib.abc import Loader
else:
    Loader = object  # importlib.abc imports a dozen modules

_MOVES = {
    "bmc": {
        "ipmi": """
            ipmi=controller session sol pyghmi_io=sockets helpers=decoders rmcp sdrnames=pyghmi_fixes
            leftover bootdev
        """,
        "redfish": """
            redfish=controller redfish_http=http redfish_parse=parse redfish_read=readings redfish_task=tasks
            redfish_tls=tls redfish_boot=boot redfish_logs=logs redfish_media=media redfish_walk=walk
        """,
    },
    "engine": {
        "boots": """
            boots ordering owners preludes=power_events usual watch feeds followers consolefeeds=console_feeds
            loglines=log_lines oldlogs=old_logs room=backpressure
        """,
        "bundle": """
            bundles evidence redact
        """,
        "consoles": """
            consoles recorder recording
        """,
        "health": """
            health healthfacts=facts trends systemlooks=system_looks declared systems bare=undeclared guard checks
            raised
        """,
        "operations": """
            ledger oplogs=step_logs ordered withheld amendments opsdesk=requests
        """,
        "process": """
            process main running=main faults idleness meter metrics metricsport=metrics_port heritage=previous_engine
            claim rivals standstill
        """,
        "server": """
            server session outbound requests access sharing listening watchdesk=watch_requests shared=shared_answers
        """,
        "state": """
            store state=reducer lines marks past asof=as_of
        """,
    },
    "inventory": {
        "sections": """
            bmcs consoles links nodes own policy power pxe references services ssh
        """,
        "text": """
            edit place plain replacing splice tree
        """,
    },
    "nix": {
        "disks": """
            disks diskscript kept layout room
        """,
    },
    "operations": {
        "backup": """
            backup=backup_plan backing=backup restore=restore_plan restoring=restore recovercluster=recovercluster_plan
            recovering=recovercluster
            nodedata=node_data streams gauges witness=marker
        """,
        "credentials": """
            certificates certrotation=certificates_work certservices=certificate_services
            certstate=certificate_state certfiles=certificate_files sshkeys keyrotation=sshkeys_work
            authorizedkeys=authorized_keys logins
        """,
        "install": """
            install anywhere disks flake closures provision firstboot=first_boot joining system needs add replace
            decommission amending=inventory_changes
        """,
        "members": """
            drain vms=workloads health gate members membership serviceturn=service_pause recover condition
            startagain=start_again rolling
        """,
        "power": """
            power bootdev identify boot bootafter=boot_after netboot shutdown restartbmc
        """,
        "runner": """
            runner run work desk=context endings history pacing rollout plans ports site limits ssh
            local=local_jobs records passage=guard
        """,
        "update": """
            update trial reboots goback=go_back activation generations rollback packages bootentries=boot_entries
            restart
        """,
    },
    "pxe": {
        "images": """
            assets=store bootfiles=boot_files booted imagecheck=check publishing stock
        """,
        "render": """
            arch checkers dhcpd dnsmasq drift files firewall firstboot=first_boot ipxe kea lint
            netboot nginx nix nixserver=nixos_server output quoting rendering site squid
            tftp zones
        """,
    },
    "sim": {
        "bmc": """
            bootflags=boot_flags fru ipmi_app ipmi_chassis ipmi_commands ipmi_server ipmi_storage redfish
            redfish_readings redfish_shapes redfish_tree rmcp sdr sel session sol
        """,
        "cluster": """
            cluster cluster_api=api cluster_data=data cluster_dns=dns cluster_join=join cluster_node=node
            cluster_ports=ports cluster_raft=raft cluster_server=server cluster_vms=vms
        """,
        "host": """
            builds disk filetree=file_tree host hosting hostkeys=host_keys nodefiles=node_files nodejournal=journal
            nodesftp=sftp nodeshell=shell nodetar=tar shellparse=shell_parse siteconfig=site_config sshd
            sshsession=ssh_session system units bootmenu=boot_menu
        """,
        "host.commands": """
            arguments commands=table cmdarchives=archives cmdbasic=basic cmdcurl=curl cmddisks=disks cmdfiles=files
            cmdinstall=install cmdjournal=journal cmdnixos=nixos cmdsystemd=systemd
        """,
        "machine": """
            machine background boot boottext=boot_text console crashes download firmware hostile identity ipxe
            ipxescript=ipxe_script kernellog=kernel_log pxerom=pxe_rom shell steps clock faults
        """,
        "servers": """
            bootfiles=boot_files bootserver=boot_server dhcplogs=dhcp_logs logfile=log_file services
            tftplogs=tftp_logs tls webserver=web_server
        """,
    },
    "ui": {
        "boot": """
            pxelines=lines
        """,
        "checks": """
            checklines=lines
        """,
        "commands": """
            actions keymap keypause=key_pause commandline=command_line commandorders=command_line
            commandpeople=command_line orders opsdesk=operations people
        """,
        "console": """
            vt vtscreen=vt_screen vtstyle=vt_style feeds stopped=typing_stopped
        """,
        "nodes": """
            columns facts partlines=status_lines
        """,
        "screens": """
            bars
        """,
        "health": """
            healthlines=lines healthcells=cells spark
        """,
        "logs": """
            logtext=text
        """,
        "operations": """
            jobs oplines=lines works=progress
        """,
        "state": """
            store link checklist pxeside=pxe_side pxefeed=pxe_feed logfeed=log_feed logsave=log_save
            logsearch=log_search keeping past travel oplog=step_log notifier filter
        """,
        "terminal": """
            asciifilter=ascii_filter clipboard hangup pacing resume typeahead toosmall=too_small crash toasts
        """,
    },
    "watch": {
        "bundle": """
            bundle replay weave ownership zones recordings brought recognise
        """,
        "lines": """
            lines=store lineblocks=blocks linefilter=filter
        """,
        "rules": """
            diagnosis rules=order rules_dhcp=dhcp rules_early=early rules_fetch=fetch rules_loaders=loaders
            rules_network=network rules_noanswer=no_answer rules_start=start rules_system=system rules_tftp=tftp
            rules_transfer=transfer remedies ipxe=ipxe_errors pxe_errors
        """,
    },
    "cli": {
        "orders": """
            orders=order order_options=options plans following records power bootdev=boot_device generations backup
            restore
        """,
        "show": """
            health systems hardware nodes timeline logs people ops ops_acts ops_log
        """,
        "console": """
            console console_terminal=terminal passthrough
        """,
        "site": """
            check online imports discover render certs sshkeys=ssh_keys
        """,
        "images": """
            images images_build=build images_list=listing serve
        """,
        "rack": """
            sim simcontrol=control drill rack
        """,
    },
}
"""Moved modules by old folder and new subfolder, with `old=new` if the name changed, too."""


_LOOSE = {
    "client": "connection engine_errors=errors greeting=handshake clusters=engines orderline=orders",
    "offline": "examine=logs stored=records images discovery",
    "base": "textfile pages pidfd moments=times macs tls",
    "paths": "single=lock zone",
}
"""The same for modules that stood at the top of the package."""


_ELSEWHERE = {
    **{
        f"plasmatui.pxe.render.{name}": f"plasmatui.flake.{name}"
        for name in (
            "boot_network",
            "console_password",
            "deployed",
            "edits",
            "generated",
            "ignored_keys",
            "node_configs",
            "node_disks",
            "node_networks",
            "own_flake",
            "records",
        )
    },
    "plasmatui.pxe.deployed": "plasmatui.flake.deployed",
    "plasmatui.pxe.nodeconfigs": "plasmatui.flake.node_configs",
    "plasmatui.pxe.layouts": "plasmatui.inventory.disk_layouts",
    "plasmatui.pxe.render.layouts": "plasmatui.inventory.disk_layouts",
    "plasmatui.model.stepids": "plasmatui.journal.released_steps",
    "plasmatui.watch.lines.literals": "plasmatui.knowledge.literals",
    "plasmatui.watch.console.words": "plasmatui.knowledge.words",
    "plasmatui.engine.process.running": "plasmatui.engine.process.main",
    "plasmatui.engine.health.power_loss": "plasmatui.engine.health.expected",
    "plasmatui.engine.assembly": "plasmatui.engine.engine",
    "plasmatui.operations.runner.cancelling": "plasmatui.operations.runner.work",
    "plasmatui.operations.runner.recorder": "plasmatui.operations.runner.work",
    "plasmatui.operations.members.vms": "plasmatui.operations.members.workloads",
    "plasmatui.bmc.brief": "plasmatui.bmc.short_session",
    "plasmatui.bmc.guard": "plasmatui.bmc.fleet_controller",
    "plasmatui.bmc.inturn": "plasmatui.bmc.two_drivers",
    "plasmatui.bmc.ipmi.names": "plasmatui.bmc.ipmi.pyghmi_fixes",
    "plasmatui.bmc.offers": "plasmatui.bmc.protocols",
    "plasmatui.model.findings_system": "plasmatui.model.findings",
    "plasmatui.model.signs_system": "plasmatui.model.signs",
    **dict.fromkeys(
        (
            f"plasmatui.nix.rules.{name}"
            for name in "activation bootloader building copying disks evaluation fetching kexec login".split()  # noqa: SIM905
        ),
        "plasmatui.nix.failrules",
    ),
    **dict.fromkeys(
        (f"plasmatui.watch.console.{name}" for name in ("lastwords", "loaders", "systems", "table", "uboot")),
        "plasmatui.watch.console.rulebook",
    ),
    **{f"plasmatui.ui.nodes.{name}": f"plasmatui.report.{name}" for name in ("conditions", "standing", "systems")},
    "plasmatui.ui.dialogs.decision": "plasmatui.report.decision",
    "plasmatui.report.progress": "plasmatui.model.progress",
    "plasmatui.ui.auditlines": "plasmatui.report.audit",
    "plasmatui.ui.glyphs": "plasmatui.report.glyphs",
    "plasmatui.ui.screens.boot": "plasmatui.ui.boot.view",
    "plasmatui.ui.screens.consoles": "plasmatui.ui.console.view",
    "plasmatui.ui.screens.detail": "plasmatui.ui.nodes.pane",
    "plasmatui.ui.screens.moving": "plasmatui.ui.nodes.tiles",
    "plasmatui.ui.screens.node": "plasmatui.ui.nodes.node",
    "plasmatui.ui.screens.nodes": "plasmatui.ui.nodes.view",
    "plasmatui.ui.screens.pen": "plasmatui.ui.console.writer",
    "plasmatui.ui.screens.remedies": "plasmatui.ui.nodes.remedies",
    "plasmatui.ui.screens.tile": "plasmatui.ui.console.tile",
    "plasmatui.ui.screens.checks": "plasmatui.ui.checks.view",
    "plasmatui.ui.screens.health": "plasmatui.ui.health.view",
    "plasmatui.ui.screens.logcolumn": "plasmatui.ui.logs.column",
    "plasmatui.ui.screens.loglanes": "plasmatui.ui.logs.lanes",
    "plasmatui.ui.screens.logs": "plasmatui.ui.logs.view",
    "plasmatui.ui.screens.operations": "plasmatui.ui.operations.view",
    "plasmatui.ui.screens.oplogpanel": "plasmatui.ui.operations.log_panel",
    "plasmatui.ui.commands.command_orders": "plasmatui.ui.commands.command_line",
    "plasmatui.ui.commands.command_people": "plasmatui.ui.commands.command_line",
    "plasmatui.ui.nodes.boot_lines": "plasmatui.ui.nodes.status_lines",
    "plasmatui.ui.nodes.work_lines": "plasmatui.ui.nodes.status_lines",
    "plasmatui.ui.dialogs.palette": "plasmatui.ui.dialogs.finder",
    "plasmatui.ui.logs.finding": "plasmatui.ui.logs.view",
    "plasmatui.ui.logs.reading": "plasmatui.ui.logs.view",
    "plasmatui.ui.nodes.listing": "plasmatui.ui.nodes.view",
    "plasmatui.ui.nodes.moving": "plasmatui.ui.nodes.tiles",
    "plasmatui.ui.nodes.overview": "plasmatui.ui.nodes.summary",
    "plasmatui.ui.screens.acting": "plasmatui.ui.commands.node_actions",
    "plasmatui.ui.screens.global_actions": "plasmatui.ui.screens.main",
    "plasmatui.ui.screens.helpers": "plasmatui.ui.screens.main",
    "plasmatui.ui.screens.navigation": "plasmatui.ui.screens.main",
    "plasmatui.ui.screens.opening": "plasmatui.ui.screens.main",
    "plasmatui.ui.screens.tasks": "plasmatui.ui.screens.main",
    "plasmatui.cli.console_keys": "plasmatui.client.console_keys",
    "plasmatui.cli.console.keys": "plasmatui.client.console_keys",
    "plasmatui.operations.runner.rolling": "plasmatui.operations.members.rolling",
    "plasmatui.operations.power.cards": "plasmatui.operations.cards",
    "plasmatui.ui.timeline": "plasmatui.report.boot",
}


def _table() -> dict[str, str]:
    found = dict(_ELSEWHERE)
    for room, folders in (("plasmatui", _LOOSE), *((f"plasmatui.{room}", each) for room, each in _MOVES.items())):
        for folder, words in folders.items():
            for word in words.split():
                old, _, new = word.partition("=")
                found[f"{room}.{old}"] = f"{room}.{folder}.{new or old}"
    return found


MOVED = _table()
"""New module name by old name."""


def _now(old: str) -> ModuleType:
    new = MOVED[old]
    warnings.warn(f"{old} is now {new}", DeprecationWarning, stacklevel=4)
    return importlib.import_module(new)


class _Loader(Loader):
    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an empty module. `exec_module` replaces it with the real one."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = _now(module.__name__)


def find(name: str) -> ModuleSpec | None:
    """Return the import spec for an old module name, or None if it never existed."""
    return ModuleSpec(name, _Loader()) if name in MOVED else None


def attribute(package: str, name: str) -> object:
    """Return the moved module for a folder's `__getattr__`."""
    # `from package import module` asks for an attribute before it looks for the module.
    if name.startswith("__") or PathFinder.find_spec(f"{package}.{name}", sys.modules[package].__path__):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return getattr(_now(package), name)
