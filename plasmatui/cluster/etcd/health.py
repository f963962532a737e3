"""Health of one etcd member, for the health view."""

from __future__ import annotations

import time

from plasmatui import units
from plasmatui.cluster.clients import ClusterClients
from plasmatui.cluster.errors import REJECTED, ServiceError
from plasmatui.cluster.etcd.client import EtcdError
from plasmatui.cluster.etcd.group import ALARMS, read_status, service_error
from plasmatui.cluster.service_health import ServiceHealth
from plasmatui.inventory.inventory import Service
from plasmatui.model.words import Health


async def look(clients: ClusterClients, node: str, service: Service) -> ServiceHealth:
    """Return what the member on a node reports.

    Raises:
        ServiceError: it does not answer, or its answer cannot be parsed.
    """
    etcd = await clients.etcd(service.name)
    begin = time.monotonic()
    verified = service.verify_tls is not False
    try:
        told = await read_status(clients, etcd, node, service.name)
    except ServiceError as error:
        if error.down and error.id == REJECTED:
            return ServiceHealth(node, service.name, Health.FAILED, error.cause, verified=verified)
        if error.status != 403:
            raise
        try:  # needs no login
            why = await etcd.health(clients.etcd_url(node, service.name))
        except EtcdError as second:
            raise service_error(clients, second, node, service.name) from second
        status, message = (
            (Health.FAILED, why)
            if why
            else (Health.OK, f"ok, but only etcd's user root may read the details: {error.cause}")
        )
        return ServiceHealth(node, service.name, status, message, time.monotonic() - begin, verified=verified)
    role = "learner" if told.learner else "leader" if told.leader == told.id else "follower"
    details = {"role": role, "version": told.version, "database": units.size(told.database)}
    status, message = Health.OK, f"{role}, version {told.version}, database {details['database']}"
    if told.alarms:
        status, message = Health.FAILED, "; ".join(ALARMS.get(alarm, f"alarm {alarm}") for alarm in told.alarms)
    elif not told.leader:
        status, message = Health.FAILED, "it sees no leader"
    return ServiceHealth(
        node,
        service.name,
        status,
        message,
        time.monotonic() - begin,
        details=details,
        verified=verified,
        ends=etcd.ends.get(clients.etcd_url(node, service.name), 0.0),
    )
