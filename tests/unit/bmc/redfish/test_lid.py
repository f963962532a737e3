"""What the lid switch shows while its machine runs. An outage is compared with that."""

from dataclasses import replace

import pytest

from plasmatui.bmc.redfish.controller import RedfishController
from plasmatui.bmc.redfish.tls import TlsContexts
from plasmatui.model.power_report import ChassisFlag

OWN, ENCLOSURE = "/redfish/v1/Chassis/1", "/redfish/v1/Chassis/Enclosure"


@pytest.mark.parametrize(("power", "expected"), [("On", {"n1": {ChassisFlag.INTRUSION: True}}), ("Off", {})])
async def test_only_the_own_chassis_of_a_running_machine_shows_what_is_usual(stub, certificate, power, expected):
    stub.system["PowerState"] = power
    stub.system["Links"]["Chassis"] = [{"@odata.id": path} for path in (OWN, ENCLOSURE)]
    stub.resources[OWN] = {"PhysicalSecurity": {"IntrusionSensor": "HardwareIntrusion"}}
    stub.resources[ENCLOSURE] = {"PhysicalSecurity": {"IntrusionSensor": "Normal"}}
    usual = {}
    target = replace(stub.target(certificate.pin), node="n1")
    bmc = RedfishController(target, tls=TlsContexts(), on_chassis_flags=usual.__setitem__)
    try:
        await bmc.power()
        await bmc.sensors()
    finally:
        await bmc.close()
    assert usual == expected
