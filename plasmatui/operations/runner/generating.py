"""Generates our own flake again before an installation, since a boot may have taught the inventory something."""

from __future__ import annotations

import asyncio

from plasmatui.operations.runner.site import Site


async def refresh_flake(site: Site) -> str:
    """Bring a generated flake up to date. Return a sentence if that changed it or failed, else ""."""
    from plasmatui.pxe.render.files import WriteError
    from plasmatui.pxe.render.generated import REPLACED, generate_again, is_generated
    from plasmatui.pxe.render.quoting import RefusedError
    from plasmatui.pxe.render.site import SiteError

    async with site.writing:
        inventory = (site.latest or site.inventory)()
        try:
            if not await asyncio.to_thread(is_generated, inventory):
                return ""
            changed = await asyncio.to_thread(generate_again, inventory)
        except (SiteError, RefusedError, WriteError, OSError) as error:
            return f"The flake could not be generated again, and is used as it is: {error}"
    if not changed:
        return ""
    more = f" and {len(changed) - 3} more" if len(changed) > 3 else ""
    return f"The flake was generated again: {', '.join(changed[:3])}{more}. The former files are in {REPLACED}."
