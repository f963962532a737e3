"""The list of secrets keeps them out of git and out of nix's store."""

import subprocess

import pytest

from plasmatui.inventory.exposure import exposed_files, exposure
from plasmatui.inventory.loader import load
from plasmatui.nix.extra_files import inspect_secrets, with_host_key
from plasmatui.nix.key_paths import KeyLocations
from plasmatui.paths import config_dir
from plasmatui.setup.files import SetupFiles

HEAD = "version: 1\ncluster: {name: c}\nnodes: {a: {}}\n"
SECRETS = [
    "backups/monday/a/etcd.db",
    "backups/monday/manifest.json",
    "environment",
    "id_ed25519",
    "my [key]",
    "passwords/bmc",
    "secrets/a/disk.key",
]


def git(folder, *words):
    argv = ["git", "-c", "user.name=ops", "-c", "user.email=ops@example.org", *words]
    return subprocess.run(argv, cwd=folder, check=True, capture_output=True, text=True).stdout.splitlines()


def repository(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    git(folder, "init")
    git(folder, "add", ".")


@pytest.mark.needs("git")
def test_git_ignores_exactly_what_the_plan_refuses():
    folder = config_dir().resolve()
    files = SetupFiles(folder / "inventory.yaml")
    files.create_inventory(f"{HEAD}flake: ./flake\nssh: {{key: './my [key]'}}\n")
    files.write_gitignore(inventory := load(files.inventory))
    public = ["flake/flake.nix", "flake/secrets/sops.yaml", "id_ed25519.pub"]
    repository(folder, dict.fromkeys(SECRETS + public, "text"))
    assert git(folder, "ls-files") == [".gitignore", *public, "inventory.yaml"]
    assert not exposure(inventory)
    git(folder, "add", "--force", ".")
    assert exposed_files(inventory) == [folder / name for name in SECRETS]
    assert f"`flake: path:{folder}/flake`" in exposure(inventory)
    files.inventory.write_text(f"{HEAD}flake: path:{folder}/flake\n")
    assert not exposure(load(files.inventory))
    (folder / ".gitignore").unlink()
    files.write_gitignore(inventory)
    assert not (folder / ".gitignore").exists()


def test_a_new_site_keeps_host_keys_for_reinstallations_also_after_a_move(tmp_path):
    folder = config_dir().resolve()
    SetupFiles(folder / "inventory.yaml").create_inventory(HEAD)
    first = with_host_key(inspect_secrets("a", load(folder / "inventory.yaml")), KeyLocations())
    assert (
        inspect_secrets("a", load(folder.rename(tmp_path / "moved") / "inventory.yaml")).host_key
        == first.host_key
        != ""
    )


@pytest.mark.needs("git")
def test_the_inventorys_own_folder_of_secrets_counts_and_so_does_a_private_key_behind_a_certificate(tmp_path):
    certificate = "-----BEGIN CERTIFICATE-----\n"
    files = {"vault/a/both.pem": f"{certificate}-----BEGIN PRIVATE KEY-----\n", "vault/a/cert.pem": certificate}
    repository(tmp_path, {"inventory.yaml": f"{HEAD}flake: ./flake\nsecrets: vault\n", "flake/flake.nix": "", **files})
    assert exposed_files(load(tmp_path / "inventory.yaml")) == [tmp_path / "vault/a/both.pem"]


@pytest.mark.needs("ssh-keygen")
@pytest.mark.parametrize(
    ("key", "passphrase", "refused", "warned"),
    [("admin.pub", "", False, False), ("admin", "four words or more", False, True), ("admin", "", True, True)],
)
def test_only_a_plain_private_key_is_refused(tmp_path, key, passphrase, refused, warned):
    subprocess.run(["ssh-keygen", "-q", "-a1", "-ted25519", "-N", passphrase, "-f", tmp_path / "admin"], check=True)
    own = dict.fromkeys(("flake.nix", "backups/restic.sh", "secrets/README"), "text")
    repository(tmp_path, {"inventory.yaml": f"{HEAD}flake: .\nssh: {{key: {key}}}\n", **own})
    inventory = load(tmp_path / "inventory.yaml")
    assert (bool(exposure(inventory)), "its store" in str(inventory.warnings)) == (refused, warned)


@pytest.mark.parametrize(("query", "refused"), [("", False), ("?submodules=1", True)])
@pytest.mark.needs("git")
def test_a_secret_in_a_submodule_counts_if_nix_copies_submodules(tmp_path, query, refused):
    repository(tmp_path / "private", {"key": "text"})
    git(tmp_path / "private", "commit", "-m", "key")
    git(tmp_path, "init")
    git(tmp_path, "submodule", "add", "./private")
    repository(tmp_path, {"flake.nix": "", "inventory.yaml": f"{HEAD}flake: .{query}\nssh: {{key: private/key}}\n"})
    assert bool(exposure(load(tmp_path / "inventory.yaml"))) == refused


@pytest.mark.needs("git")
@pytest.mark.parametrize(
    ("name", "text", "refused", "warned"),
    [
        ("secrets/.sops.yaml", "creation_rules: []", False, False),
        ("secrets/README", "Never commit a PRIVATE KEY.", False, False),
        ("secrets/a/vault.yml", "$ANSIBLE_VAULT;1.1;AES256\n00", False, False),
        ("secrets/of-git-crypt", "plain in the work tree", False, True),
        ("backups/nightly.sh", "restic backup /srv", False, True),
        ("secrets/a/token", "text", True, True),
        ("secrets/keys.txt", "AGE-SECRET-KEY-1" + "Q" * 58, True, True),
    ],
)
def test_only_a_certain_secret_stops_a_build(tmp_path, name, text, refused, warned):
    repository(
        tmp_path, {"inventory.yaml": f"{HEAD}flake: ./flake\nsecrets: secrets\n", "flake/flake.nix": "", name: text}
    )
    inventory = load(tmp_path / "inventory.yaml")
    assert (bool(exposure(inventory)), name in str(inventory.warnings)) == (refused, warned)


@pytest.mark.parametrize(("header", "refused"), [("backup.json", True), ("a/manifest.json", True), ("notes", False)])
def test_a_backup_in_the_sites_own_flake_is_refused(tmp_path, header, refused):
    (tmp_path / "backups/monday/a").mkdir(parents=True)
    for name in ("flake.nix", f"backups/monday/{header}", "backups/monday/a/etcd.snapshot"):
        (tmp_path / name).write_text("text")
    (tmp_path / "inventory.yaml").write_text(f"{HEAD}flake: path:.\n")
    assert bool(exposure(load(tmp_path / "inventory.yaml"))) == refused
