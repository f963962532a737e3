"""Old import paths of moved modules.

They still work, with a DeprecationWarning. This module is loaded when one is used.
"""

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
    "plasmatui.engine.process.tasks": "plasmatui.base.background",
    "plasmatui.ui.timeline": "plasmatui.report.boot",
}


_RENAMED = {
    ("bmc", "bmc"): """
        alarm=single_waiter_event member=fleet_member passwords=password_change_verification
        powering=emulated_power_cycle programs=command_power_driver protocols=protocol_detection readings=sensor_lists
        short_session=idle_logout two_drivers=fallback_controller
    """,
    ("bmc.ipmi", "bmc.ipmi"): "leftover=stale_session logon=handshake requests=controller_base rmcp=status_codes",
    ("bmc.lines", "bmc.lines"): "network=tcp_console program=program_console shell=ssh_console stream=console_stream",
    ("bmc.redfish", "bmc.redfish"): """
        changes=conditional_patch dell=dell_virtual_cd ipmi_events=ipmi_event_decoding readings=system_queries
        sessions=shared_sessions storage=storage_health walk=resources
    """,
    ("checks", "checks"): """
        coming_back=automatic_restart found=result host=management_host http=http_boot_files https=pxe_server_https
        names=dns reach=node_to_node_ports run=checklist services=boot_servers systems=nodes_over_ssh usage=node_load
        watching=monitoring web=http_client
    """,
    ("engine", "engine"): """
        devices=hardware_backend ports=interfaces pxe=pxe_requests router_addresses=router_assigned_addresses
        shells=ssh_shell_requests used_inventory=active_inventory
    """,
    ("engine.boots", "engine.boots"): """
        boots=boot_tracker event_logs=bmc_event_logs feeds=log_sources followers=log_followers
        line_reader=console_line_reader log_lines=log_wire_format old_logs=old_log_search ordering=signal_ordering
        owners=log_line_attribution power_orders=power_on_tracking probes=own_request_filter
        unwritten=journal_write_buffer usual=stage_durations watch=boot_watch
    """,
    ("engine.bundle", "inventory"): "redact",
    ("engine.bundle", "engine.bundle"): "own_output=user_command_redaction",
    ("engine.consoles", "engine.consoles"): "recording=recording_segments",
    ("engine.health", "engine.health"): """
        attempts=repair_attempts check_guard=check_crash_guard checks=checklist_requests declared=declared_system
        disks=disk_monitor effects=pending_disruptions examiner=system_faults expected=expected_state
        facts=service_states for_operations=monitoring_for_operations guard=quorum_guard hardware=hardware_monitor
        health=service_monitor journals=systemd_journal_requests links=voter_reachability machines=machine_findings
        missing=missing_storage outages=power_off_evidence probes=change_probes raised=finding_publisher
        restarts=unplanned_restarts rounds=periodic_checks sensors=sensor_faults silences=unreachable_nodes
        silencing=ignored_sensors storage=storage_readings switch_ports=stored_switch_ports system_looks=system_monitor
        systems=connections trends=service_trends undeclared=possible_raft_members workloads=workload_monitor
    """,
    ("engine.identity", "engine.identity"): """
        belongings=rename_tracker folders=folder_moves known=known_machines node_files=node_folder_mover
        survey=identity_reader whereabouts=folder_move_decisions
    """,
    ("engine.operations", "engine.operations"): """
        amendments=inventory_edit_writer failed=failed_operations ledger=recorder ordered=frozen_inventory_entries
        pending=pending_plans plan_checks=next_step_checks withheld=incompatible_operations
    """,
    ("engine.process", "engine.alerts"): """
        last_hook=failed_start news=scheduler notifier same_disk=duplicate_disk_alerts
    """,
    ("engine.process", "engine.process"): """
        claim=inventory_lock description=engine_status faults=crash_files log_server=syslog_forwarder
        memory=memory_tuning meter=loop_meter process=process_setup rivals=other_engines standstill=suspension
    """,
    ("engine.server", "engine.server"): """
        shared_answers=answer_cache sharing=shared_socket watch_requests=boot_watch_requests
    """,
    ("engine.state", "engine.state"): """
        as_of=records_as_of batch=change_batch installed=installed_system_flag lines=event_text marks=notes_and_locks
        past=past_state_requests
    """,
    ("engine.team", "engine.team"): "consoles=console_takeover facts=shared_facts operations=operation_summaries",
    ("engine.trace", "engine.trace"): "keeper=recent_exchanges masked=masking quotations=private_texts",
    ("nix", "nix"): """
        anywhere=nixos_anywhere bootentries=boot_entries bootparts=kernel_changes checkouts=dirty_git_checkouts
        configuration=install_configuration copying=copy_progress derivations=evaluate_and_build
        ending=failure_output_analysis extrafiles=extra_files failrules=failure_rules fallback=fallback_boot_entries
        fleet=multi_node_output hidden_networks=shadowed_networks history=system_history images=netboot_images
        jsonlog=json_log keyplaces=key_paths lines=output_lines loader=boot_loader mask=secret_masking
        mirrors=raid_status networks=configured_nics packages=closure_diff placing=install_key_files
        printed=plain_output programs=local_programs progress=nixos_anywhere_progress
        reachability=ssh_lockout_prediction recipients=age_recipients reproduced_network=network_to_inventory
        sitefiles=install_files switching=switch_outcome trials=trial_commands turns=evaluation_queue
    """,
    ("nix.disks", "nix.disks"): """
        clearing=stale_signatures diskscript=disk_script groups=storage_group_clashes kept=kept_disks
        labels=partition_label_clashes pools=zfs_import_check room=layout_fit
    """,
    ("nix.rules", "nix.rules"): "rule=failure_rule_types",
    ("operations", "operations"): "cards=mac_learning_state kinds=kind_registry",
    ("operations.backup", "operations.backup"): """
        consul=consul_snapshots gauges=transfer_rate marker=marker_key recovercluster=recover_cluster
        recovercluster_plan=recover_cluster_plan streams=transfer_cancellation
    """,
    ("operations.credentials", "operations.credentials"): """
        certificates_work=certificate_rotation logins=provisioning_key_checks setbmcpassword=set_bmc_password
        sshkeys=ssh_keys sshkeys_plan=ssh_keys_plan sshkeys_work=ssh_key_rotation
    """,
    ("operations.install", "operations.install"): """
        anywhere=nixos_anywhere broken_copy=copy_retry dialogs=installer_dialogs disks=disk_checks
        first_boot=bootstrap_or_join flake=system_build following=installer_progress intact=failure_before_wipe
        joining=cluster_join_wait needs=prerequisites on_node=build_on_node programs=installer_programs
        reachable=reachable_nic same_address=lockout_check same_disks=disk_change_detection source=generated_node_files
        system=new_system_check system_copy=system_copy_progress unattended=answer_file_install
    """,
    ("operations.members", "operations"): "own=custom_commands",
    ("operations.members", "operations.disk_unlock"): "passphrase=encrypted_boot_wait unlock=unattended_unlock",
    ("operations.members", "operations.drain"): """
        drain rolling=rolling_steps service_pause=temporary_service_stop start_again=restart_services
        workloads=cordon_workloads
    """,
    ("operations.members", "operations.health_gate"): """
        gate health=wait_for_services monitored=baseline_from_monitoring subject=same_boot_check verdict
    """,
    ("operations.members", "operations.members"): "members=raft_removal membership=membership_checks",
    ("operations.members", "operations.power"): "panic_loop=panic_loop_wait",
    ("operations.members", "operations.recover"): """
        boot_menus condition=node_condition downgrade=downgrade_question hosters_rescue=provider_rescue
        last_good=last_good_generation other_voters=wait_for_voters recover service_units silence=unresponsive_node
        worked_on=once_healthy_services
    """,
    ("operations.power", "operations.power"): """
        architecture=architecture_check boot_after=boot_after_command boot_check=netboot_check
        chosen_image=netboot_image_check firewall=firewall_detection learning=address_learning
        netboot=boot_service_control restartbmc=restart_bmc setbios=set_bios shutdown=confirmed_power_off
        standstill=stalled_boot switch_on=undrain_power_on
    """,
    ("operations.runner", "operations.runner"): """
        boot_offers=installer_offer_cleanup canary=bmc_canary checked_bmc=bmc_identity_check claims=node_claims
        contract=plan_assumptions down=confirmed_down due_moves=pending_renames_record endings=errors
        facts=system_fact_queries generating=flake_regeneration guard=quorum_guard_check history=step_history
        lights=identify_light_timers limits=timeouts locking=flake_locking logout=logout_warning node_keys=journal_keys
        outlook=plan_consequences own_typing=own_console_typing ports=interfaces premise=precondition
        records=writability_check roles=node_services run=operation_run running_command=earlier_command_check
        sharing=node_lending site=site_access turn_check=plan_recheck usage=node_in_use work=node_work
    """,
    ("operations.update", "operations.disk_unlock"): "initrd_key",
    ("operations.update", "operations.reboot"): "kernels=pending_kernel reboot_need restart=rolling_reboot run_command",
    ("operations.update", "operations.rollback"): """
        declared_keys=declared_ssh_keys go_back=automatic_rollback power_cut rollback
    """,
    ("operations.update", "operations.update"): """
        change=change_system generations=generation_queries judging=trial_health_check known_marks=known_generations
        method=system_change_types new_packages=flake_lock_update on_trial=foreign_change_check packages=package_diff
        reboots=trial_reboot trial=trial_activation trial_boot=trial_boot_wait
    """,
    ("remote", "remote"): """
        answers=inconclusive_results apart=isolated_queries asking=retrying busy=reboot_blockers command=ssh_command
        command_scripts=detached_command_scripts connections=other_host_connections facts=system_facts
        failures=connection_errors files=file_copy_commands forwards=port_forwards hostkeys=fingerprints
        installed_keys=installed_host_keys judge=host_key_check jumps=jump_hosts keyrules=host_key_settings
        knownhosts=known_hosts link=shared_connection logins=login_keys node_command=detached_command
        opener=connection_opener resolver=ssh_target_completion self_restart=panic_watchdog_settings
        shells=console_device_shells shutdowns=shutdown_evidence sshconfig=ssh_config taker=output_stream
        trust=host_key_policy tunnels=jump_host_tunnels unit_endings=unit_crash_detection unit_pace=unit_restart_rate
        console_fingerprints=fingerprints
        wrapper=ssh_wrapper
    """,
    ("report", "report"): """
        advice=next_step_text brief=plan_summary decision=plan_details disks=disk_health majority=lost_majority
        message=alert_message operation_steps=operation_next_steps outages=outage_common_factors pending=pending_plan
        pipeline=phase_table plan=plan_steps standing=node_summary systems=system_labels treatments=repair_next_steps
        usual=slow_steps
    """,
    ("storage", "storage"): "expected=expected_storage unlocking=unlock_method",
    ("base", "base"): """
        cards=host_nics launch=own_process_commands masking=secret_masking orphans=child_lifetime pages=manual_pages
        ranking=search_ranking sent=sent_commands synonyms=search_synonyms
    """,
    ("certs", "certs"): "authorized=authorized_keys shown=server_certificate",
    ("cli.console", "cli.console"): "ssh_set=parallel_ssh",
    ("cli.orders", "cli.orders"): """
        boot_device=bmc_commands command=command_builder following=follow_operation order=run_operation
        records=operation_output restore=recover_cluster
    """,
    ("cli.show", "cli.show"): """
        ops_acts=ops_control people=team_commands shared_logs=duplicate_log_lines systems=health_sections
    """,
    ("cli", "cli"): """
        direct=fast_paths group=suggesting_group hints=global_option_hints reading=help_command screen=open_tui
        sets=node_sets spellings=command_rewriting terminal=terminal_setup troubleshooting=troubleshooting_page
    """,
    ("cluster", "cluster"): """
        asking_again=recheck calls=request_descriptions connecting=connect_limiter held=service_connections
        join=first_boot_join line=keepalive_connection result=service_health services=service_order
        shapes=untrusted_json trust=tls_contexts
    """,
    ("cluster.etcd", "cluster.etcd"): "changes=membership",
    ("flake", "flake"): """
        deployed=deployed_settings edits=edit_detection generated=regeneration own_flake=user_flake
        own_modules=user_modules records=generated_json
    """,
    ("importing", "importing"): """
        accounting=address_accounting cards=nics forms=formats into=into_inventory join=merge_entries sizes=size_limits
        unwritten=dropped_addresses words=title_words includes=unread_includes
    """,
    ("importing.tables", "importing.tables"): "tables=text_tables",
    ("importing.tools", "importing.tools"): "clusters=cluster_managers commands=shell_scripts",
    ("knowledge", "knowledge"): "literals=required_substrings suspicion=line_suspicion words=pattern_index",
    ("offline", "offline"): """
        places=search_targets records=journal_reader logs=boots_from_files
        host_keys=host_keys_check
    """,
    ("pxe.builtin", "pxe.builtin"): """
        assessment=network_assessment child=dnsmasq_process holders=lease_holders lookout=survey_scheduler
        lost_cards=lost_macs observed=router_assigned_addresses requests=dhcp_eavesdropping survey=network_survey
        sweep=address_sweep
    """,
    ("pxe.render", "pxe.render"): """
        arguments=kernel_arguments checkers=syntax_checkers earlier=kept_defaults fingerprints=serial_port_banner
        nix=nix_values
    """,
    ("pxe.service", "pxe.service"): """
        ranges=http_ranges answers=boot_source bmc_cards=bmc_listeners complaints=error_reporter documents=lenient_json
        folder=store_file_cache machines=inventory_source meters=metrics newcomers=mac_learning
        notices=directory_watcher once=install_once pending=install_decision second_cards=secondary_nics
        sources=data_directory
    """,
    ("setup", "setup"): """
        environment=environment_file missing=missing_prerequisites moving=relocation servers=ssh_servers
        services=systemd_units virtual=vm_discovery
    """,
    ("trace", "trace"): "lines=transcript surprises=unexpected_answers traced=request_records",
    ("ui.commands", "ui.commands"): """
        orders=operation_dialogs outside=pager_and_editor pending=pending_plans people=team_actions real=cli_interface
        shown_commands=commands_with_views
    """,
    ("ui.console", "ui.console"): "recorded=recording_search writer=typing_controller",
    ("ui", "ui"): "guide=setup_guide",
    ("ui.health", "ui.health"): "spark=sparkline",
    ("ui.logs", "ui.logs"): "about=line_details lanes=column_layouts",
    ("ui.nodes", "ui.nodes"): """
        faces=cell_content facts=detail_lines next_steps=suggested_actions pane=detail_pane panes=lower_panes
        remedies=next_step room=box_layout tail=server_log_tail ticket=ticket_text tiles=console_box
    """,
    ("ui.operations", "ui.operations"): "jobs=running_bar progress=node_lookup",
    ("ui.screens", "ui.screens"): """
        barlines=bar_widgets fault=crashed_view keeper=state_persistence work=toasts_and_workers
    """,
    ("ui.state", "ui.state"): """
        link=engine_connection missed=missed_events past=past_moment pxe_side=pxe_state tally=node_totals
        travel=time_travel
    """,
    ("ui.terminal", "ui.terminal"): "child=pty_process frames=frame_diff outside=external_viewers",
    ("ui.widgets", "ui.widgets"): """
        backlog=hidden_console_buffer cells=console_cells picture=console_line_painter place=console_scroll_position
        search=console_search
    """,
    ("watch.bundle", "watch.bundle"): "brought=input_files entries=log_exports weave=signal_merging",
    ("watch.console", "watch.console"): "forms=line_patterns inert=line_prefilter telling=suspect_collector",
    ("watch", "watch"): """
        cores=parallel_jobs names=boot_file_names newest=newest_boots offers=untaken_offers roles=boot_file_roles
        servers=boot_server_states sizes=file_sizes span=stage_record suspects=suspect_lines
    """,
    ("watch.parsers", "watch.parsers"): """
        access_forms=custom_access_logs own_words=server_messages stamps=timestamps wrapped=unknown_prefixes
    """,
    ("watch.rules", "watch.rules"): """
        early=console_causes fetch=boot_file_failures no_answer=no_dhcp_answer order=rule_order start=image_not_started
    """,
    ("cli.images", "cli.images"): "reporting=progress_output",
    ("cli.setup", "cli.setup"): """
        adding=add_machines domains=libvirt_domains downloads=proxy_settings rack=discovered_machines
        servers=rented_servers services=start_units
    """,
    ("cli.site", "cli.site"): "online=online_checklist pin=pin_certificates renamed=renamed_nodes",
    ("journal", "journal"): "past=past_state released_steps=format1_steps",
    ("pxe.images", "pxe.images"): """
        access=installer_ssh_access booted=booted_version choice=image_selection chosen=one_time_image
        contents=initrd_check repair=old_installer_repair stock=store_status
    """,
    ("pxe.installers", "pxe.installers"): "answers=answer_files arrivals=unexpected_requests",
    ("pxe.iso", "pxe.iso"): "parts=build_tools",
    ("ui.dialogs", "ui.dialogs"): """
        act=operation_options order=operation_confirmation people=team running=running_operation sources=log_sources
        waiting=wait_step
    """,
}
"""Modules by old and new folder, written as in `_MOVES`. The tables above may lead to one of their old names."""


def _renamed() -> dict[str, str]:
    found = {}
    for (old_folder, new_folder), words in _RENAMED.items():
        for word in words.split():
            old, _, new = word.partition("=")
            found[f"plasmatui.{old_folder}.{old}"] = f"plasmatui.{new_folder}.{new or old}"
    return found


def _table() -> dict[str, str]:
    found = dict(_ELSEWHERE)
    for room, folders in (("plasmatui", _LOOSE), *((f"plasmatui.{room}", each) for room, each in _MOVES.items())):
        for folder, words in folders.items():
            for word in words.split():
                old, _, new = word.partition("=")
                found[f"{room}.{old}"] = f"{room}.{folder}.{new or old}"
    renamed = _renamed()
    return {old: renamed.get(new, new) for old, new in found.items()} | renamed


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
