"""Render the configuration of nginx. It serves boot script, kernels and initrds as files, and forwards all other
requests to the boot service if there is one."""

from __future__ import annotations

from plasmatui.pxe.render.quoting import NGINX, fill, header
from plasmatui.pxe.render.site import HTTP_PREFIX, SCRIPT, Site


def nginx(site: Site) -> str:
    """A server block for `sites-available`."""
    return fill(
        NGINX, "nginx.conf.j2", header=header(NGINX, site.source, "pxe"), site=site, prefix=HTTP_PREFIX, script=SCRIPT
    )
