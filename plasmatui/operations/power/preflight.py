"""The last checks of a plan that needs an installer. See `Kind.preflight`."""

from __future__ import annotations

from plasmatui.model.operation import NodePlan, Order
from plasmatui.operations.kind import CheckedPlans
from plasmatui.operations.power.netboot_check import bootable
from plasmatui.operations.power.secure_boot import with_secure_boot
from plasmatui.operations.runner.site_access import Site


async def check_network_boot(order: Order, plans: tuple[NodePlan, ...], site: Site) -> CheckedPlans:
    plans, notes = await bootable(order, plans, site.inventory(), boots=True, progress=site.progress)
    return CheckedPlans(await with_secure_boot(order, plans, site), notes)


async def check_running_installer(order: Order, plans: tuple[NodePlan, ...], site: Site) -> CheckedPlans:
    return CheckedPlans(*await bootable(order, plans, site.inventory(), boots=False, progress=site.progress))
