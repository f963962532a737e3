"""Render the configuration of Squid as a cache: a proxy for installers, and a mirror of Nix's binary cache on a port
of its own.

Nix checks the signatures of its downloads, so the cache can be used without TLS: `substituters =
http://PXE-SERVER:3129`.
"""

from __future__ import annotations

from plasmatui.pxe.render.quoting import SQUID, fill, header
from plasmatui.pxe.render.site import Site

PROXY, ACCELERATOR = 3128, 3129
NIX_CACHE = "cache.nixos.org"
STORE_IDS = "etc/squid/storeid.db"


def squid(site: Site, *, merges_mirrors: bool = False) -> str:
    """`squid.conf`, which allows only the inventory's networks."""
    return fill(
        SQUID,
        "squid.conf.j2",
        header=header(SQUID, site.source, "pxe.server and networks"),
        site=site,
        proxy=PROXY,
        accelerator=ACCELERATOR,
        origin=NIX_CACHE,
        store_ids=f"/{STORE_IDS}" if merges_mirrors else "",
    )


def store_ids(site: Site) -> str:
    """Return the rule for storeid_file_rewrite(8) that gives a package one name on all mirrors. The distribution stays
    in that name, because Rocky and AlmaLinux have different packages with the same file name."""
    package = r"^http://\S+/(rocky|almalinux|centos|centos-stream|fedora|epel)/\S*/([^/ ]+\.rpm)(?:\s|$)"
    return f"{header(SQUID, site.source, 'render.rpm_mirrors')}{package}\thttp://rpm.squid.internal/$1/$2\n"
