"""Which services a node runs and which raft groups it belongs to, according to the inventory."""

from __future__ import annotations

from plasmatui.operations.runner.site_access import Site


def groups_in(site: Site) -> tuple[str, ...]:
    """Return the cluster's raft groups according to the inventory."""
    return site.inventory().raft_services


def left_by(node: str, site: Site) -> tuple[str, ...]:
    """Return the raft groups that may list a node: those that its profile runs, and Chainfire's, which workers also
    join."""
    services, known = services_of(node, site), site.inventory().services
    return tuple(group for group in groups_in(site) if group in services or known[group].kind == "chainfire")


def groups_of(node: str, site: Site) -> tuple[str, ...]:
    """Return the raft groups in which a node votes according to the inventory."""
    entry = site.inventory().nodes[node]
    services = services_of(node, site)
    return tuple(group for group in site.inventory().raft_services if entry.voter and group in services)


def services_of(node: str, site: Site) -> tuple[str, ...]:
    """Return the services that the node's profile runs."""
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    return profile.services if profile is not None else ()
