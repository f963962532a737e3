"""`plasmatui images fetch`, from a server on loopback that has the layout of a release of nixos-images."""

from __future__ import annotations

import base64
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import httpx
import pytest

from plasmatui.certs.sshkeys import make_key, public_half
from plasmatui.cli.main import run
from plasmatui.inventory.loader import load
from plasmatui.offline.installer import FetchError, fetch_installer
from plasmatui.paths import cache_root
from plasmatui.pxe.images.store import Store
from plasmatui.pxe.render.netboot import parse_netboot
from plasmatui.setup.missing import find_missing
from tests.support.images import OTHER, TOPLEVEL, release, write_release

SCRIPT, KERNEL, INITRD = "netboot-x86_64-linux.ipxe", "bzImage-x86_64-linux", "initrd-x86_64-linux"


class Site:
    def __init__(self, root: Path) -> None:
        self.root, self.key, self.inventory = root, root / "key", root / "inventory.yaml"
        self.store = Store(root / "www")
        make_key(str(self.key), "test")
        self.inventory.write_text(
            f"version: 1\ncluster: {{name: lab}}\nssh: {{key: {self.key}}}\n"
            f"pxe: {{dhcp: builtin, interface: absent0, assets: {self.store.root}}}\n"
            "profiles: {small: {arch: arm64}}\nnodes: {node01: {}}\n"
        )

    def fetch(self, source: object, *words: str) -> int:
        return run(["-i", str(self.inventory), "images", "fetch", "--from", str(source), *words])


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@pytest.fixture
def server():
    """Redirects as GitHub does. A file is bytes, or a list of the answers to its requests."""
    files = release()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            name = self.path.rpartition("/")[2]
            moved = not self.path.startswith("/objects/")
            data = b"" if moved else files.get(name, b"")
            data = data.pop(0) if isinstance(data, list) else data
            self.send_response(302 if moved else 200 if name in files else 404)
            self.send_header("Location", f"/objects/{name}")
            self.send_header("Content-Length", str(files.get(f"length of {name}", len(data)) if data else 0))
            self.end_headers()
            self.wfile.write(data)

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as httpd:
        threading.Thread(target=httpd.serve_forever, args=(0.01,)).start()
        yield f"http://me:secret@127.0.0.1:{httpd.server_port}/download/nixos-26.05", files
        httpd.shutdown()


def test_the_installer_is_published_with_the_public_key_and_without_a_private_one(site, server, capsys):
    assert find_missing(load(site.inventory)).image == {"node01"}
    assert site.fetch(server[0]) == 0
    served = site.store.root / "nixos/installer"
    initrd, original = (served / "initrd").read_bytes(), release()[INITRD]
    assert initrd.startswith(original)
    assert len(original) % 4
    assert initrd.index(b"070701", len(original)) % 4 == 0
    assert f"ssh/authorized_keys\0\0\0{public_half(str(site.key))}\n".encode() in initrd
    private = site.key.read_text().splitlines()[2].encode()
    assert not [path for path in served.iterdir() if private in path.read_bytes()]
    image = parse_netboot((served / "netboot.ipxe").read_text())
    assert image.init == f"{TOPLEVEL}/init"
    assert "root=fstab" in image.parameters
    unit = next(each for each in image.parameters if "extra-unit" in each).rpartition(":")[2]
    assert b"ssh-keygen -lf" in base64.b64decode(unit)
    assert not find_missing(load(site.inventory)).image
    assert site.fetch(server[0]) == 0
    assert "was there already" in capsys.readouterr().out
    assert not list(cache_root().iterdir())


@pytest.mark.needs("cpio")
def test_cpio_unpacks_the_second_initrd(site):
    assert site.fetch(write_release(site.root / "release")) == 0
    second = (site.store.root / "nixos/installer/initrd").read_bytes()[len(release()[INITRD]) :].lstrip(b"\0")
    subprocess.run(["cpio", "-i", "--quiet"], input=second, cwd=site.root, check=True)
    assert (site.root / "ssh/authorized_keys").read_text() == f"{public_half(str(site.key))}\n"


def test_an_installer_with_an_old_key_counts_as_missing(site):
    assert site.fetch(write_release(site.root / "release")) == 0
    for path in site.root.glob("key*"):
        path.unlink()
    make_key(str(site.key), "new")
    assert find_missing(load(site.inventory)).image == {"node01"}


def test_a_profile_gets_the_installer_of_its_architecture(site):
    assert site.fetch(write_release(site.root / "release", "aarch64-linux"), "small") == 0
    assert [(each.profile, each.manifest.architecture) for each in site.store.versions()] == [("small", "aarch64")]
    assert site.fetch(site.root / "release", "large") == 2


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda files: files.pop(INITRD), f"{INITRD}: the server answers 404"),
        (lambda files: files.update({INITRD: files[INITRD][:-9]}), "it is cut off"),
        (lambda files: files.update({f"length of {KERNEL}": 99999}), f"{KERNEL}: peer closed"),
        (lambda files: files.update({f"length of {INITRD}": 5 << 30}), "is larger than"),
        (lambda files: files.update({KERNEL: b"<html>Log in to use this network</html>"}), "a server's error page"),
        (lambda files: files.update({SCRIPT: b"<html>"}), "is not an installer's script"),
        (lambda files: files.update({SCRIPT: [files[SCRIPT], release(toplevel=OTHER)[SCRIPT]]}), "was replaced"),
    ],
)
def test_a_bad_download_changes_nothing(site, server, capsys, change, message):
    url, files = server
    change(files)
    assert site.fetch(url) in (1, 4)
    error = capsys.readouterr().err
    assert message in error
    assert "secret" not in error
    assert not site.store.versions()
    assert not list(cache_root().iterdir())


def test_without_a_key_nothing_is_downloaded(site, capsys):
    for path in site.root.glob("key*"):
        path.unlink()
    assert site.fetch(site.root / "absent") == 2
    assert "nobody could log in" in capsys.readouterr().err


def test_a_redirect_may_not_drop_tls(tmp_path, monkeypatch):
    asked = []

    def redirect(_, request):
        asked.append(request.url.scheme)
        return httpx.Response(302, headers={"Location": "http://127.0.0.1:9/plain"})

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", redirect)
    with pytest.raises(FetchError, match="without TLS"):
        fetch_installer("https://127.0.0.1:9/release", "x86-64", ["key"], tmp_path, lambda *_: None)
    assert asked == ["https"]
