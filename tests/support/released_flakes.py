"""Sites whose flake a released version has generated: n1 has one disk, n2 an md mirror, and n3 a ZFS mirror."""

import tarfile
from pathlib import Path

ARCHIVE = Path(__file__).parents[1] / "data/released/flakes.tgz"


def released_site(directory, version):
    """Unpack the site of a version, and return its inventory."""
    with tarfile.open(ARCHIVE) as archive:
        for member in filter(tarfile.TarInfo.isfile, archive):
            (directory / member.name).parent.mkdir(parents=True, exist_ok=True)
            (directory / member.name).write_bytes(archive.extractfile(member).read())
    return directory / version / "inventory.yaml"


def replace_in(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))
