"""Every operation means the same by a unit that is up, running or stopped."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from plasmatui.cluster.service_order import ClusterConfirmation
from plasmatui.operations.backup import node_data
from plasmatui.operations.credentials import certificate_state
from plasmatui.operations.drain import drain
from plasmatui.operations.health_gate.verdict import HealthSample, why_not_working
from plasmatui.remote import units
from plasmatui.remote.units import Unit, UnitsSnapshot
from plasmatui.workloads import plasmavmc

APP = SimpleNamespace(name="app", data="/var/lib/app", unit_name="app.service", unit="app.service")


@pytest.mark.parametrize(
    ("unit", "meaning"),
    [
        (Unit("active"), "up"),
        (Unit("reloading"), "up"),
        (Unit("activating"), "changing"),
        (Unit("activating", "auto-restart", "exit-code"), "changing"),
        (Unit("deactivating"), "changing"),
        (Unit("inactive"), "stopped"),
        (Unit("failed", result="exit-code", was_stopped_by_systemd=True), "stopped"),
        (Unit("failed", result="exit-code"), "crashed"),
        (None, "stopped"),
    ],
)
async def test_operations_agree_on_a_unit(monkeypatch, unit, meaning):
    snapshot = UnitsSnapshot(loaded={} if unit is None else {"app.service": unit})
    for module in (units, drain, certificate_state):
        monkeypatch.setattr(module, "read_units", AsyncMock(return_value=snapshot))
    monkeypatch.setattr("plasmatui.cluster.service_order.stop_steps", lambda *_: (APP,))
    monkeypatch.setattr(node_data, "real_path", AsyncMock(return_value=APP.data))
    monkeypatch.setattr(node_data, "directory_bytes", AsyncMock(return_value=1))
    monkeypatch.setattr(plasmavmc, "confirm_service_stopped", AsyncMock(return_value=ClusterConfirmation(True, "")))
    site, vms = MagicMock(), Mock(_try_ssh_output=AsyncMock(return_value=""))
    site.inventory().services = {"app": APP}
    vms._clients.inventory.services = {plasmavmc.VM_SERVICE: APP}

    is_running = meaning in ("up", "changing")
    assert await drain.is_drained_and_stopped("n1", site) is not is_running
    assert await plasmavmc.PlasmaVmcDrain._is_stopped_without_vms(vms, "n1") is not is_running
    assert await node_data._read_service_data(Mock(), APP) == node_data.ServiceData("app", APP.data, 1, is_running)
    assert bool(await certificate_state.read_running_services("n1", site, ("app",))) is (meaning != "stopped")
    problems = why_not_working(HealthSample("n1", {"app": "app.service"}, {}, (), snapshot))
    assert bool(problems) is (unit is not None and meaning != "up")
