"""Which backup, and which snapshot of it, a lost cluster is recovered from."""

import pytest

from plasmatui.backups.choose import choose
from plasmatui.backups.manifest import CONFIGURATION, BackupError, Head, NodeManifest, Part, RaftSeen, write_json

WHEN = "2026-11-28T04:30:00+00:00"
THREE = ("node01", "node02", "node03")


def part(service, voters=None, suffix=".tar.gz", end=WHEN):
    """Return an archive's entry. Without `voters`, its service has no raft group."""
    raft = None if voters is None else RaftSeen(voters=voters)
    return Part(service, f"/var/lib/{service}", "", service + suffix, 1, "0" * 64, 1, True, WHEN, end, raft)


def store(directory, **nodes):
    for node, parts in nodes.items():
        (directory / node).mkdir(parents=True)
        manifest = NodeManifest("prod", node, "control-plane", True, "system-3-link", 1, WHEN, WHEN, False, parts)
        write_json(directory / node / "manifest.json", manifest)
    write_json(directory / "backup.json", Head("prod", directory.name, WHEN, tuple(nodes), False, False))


def chosen(directory):
    return choose(directory, "prod", THREE, THREE)


ETCD = part("etcd", THREE)


def test_newest_backup_that_can_restore_a_majority_is_chosen(tmp_path):
    for day in ("2026-11-01", "2026-11-02", "2026-11-04"):
        store(tmp_path / day, node01=(ETCD,), node02=(ETCD,))
    store(tmp_path / "2026-11-03", node01=(ETCD,))
    (tmp_path / "2026-11-04" / "backup.json").write_text("{")
    assert chosen(tmp_path).head.name == "2026-11-02"
    assert chosen(tmp_path / "2026-11-01").head.name == "2026-11-01"


@pytest.mark.parametrize(
    "other",
    [part(CONFIGURATION), part(CONFIGURATION, THREE), part("files"), part("flaredb", ("node01",))],
    ids=["configuration", "configuration with voters", "plain service", "smaller group"],
)
def test_other_archives_of_one_node_do_not_spoil_a_backup(tmp_path, other):
    store(tmp_path, node01=(other, ETCD), node02=(ETCD,))
    assert chosen(tmp_path).nodes.keys() == {"node01", "node02"}


def test_archive_without_the_state_of_its_group_counts_for_the_majority(tmp_path):
    store(tmp_path, node01=(ETCD,), node02=(part("etcd"),))
    assert chosen(tmp_path).nodes.keys() == {"node01", "node02"}


@pytest.mark.parametrize(
    ("nodes", "reason"),
    [
        (dict.fromkeys(THREE, (part(CONFIGURATION), part("files"))), "no data of a raft group"),
        ({"node01": (ETCD,), "node02": (part(CONFIGURATION),)}, "etcd: it holds 1 of 3 voters"),
        ({"node01": (ETCD, part("flaredb", THREE)), "node02": (ETCD,)}, "flaredb: it holds 1 of 3 voters"),
        ({"node01": (part("etcd", THREE[:2]),)}, "etcd: it holds 1 of 2 voters"),
    ],
)
def test_each_group_needs_a_majority_of_its_own_archives(tmp_path, nodes, reason):
    store(tmp_path, **nodes)
    with pytest.raises(BackupError, match=reason):
        chosen(tmp_path)


def test_all_members_are_restored_from_the_newest_snapshot_of_their_service(tmp_path):
    older, newer = (part("etcd", THREE, ".snapshot", f"2026-11-28T04:3{minute}:00+00:00") for minute in (1, 2))
    late = "2026-11-28T04:39:00+00:00"
    store(
        tmp_path,
        node01=(part("consul", ("node01",), ".snapshot", late), newer),
        node02=(older,),
        node03=(part("etcd", THREE, end=late),),
        node04=(part(CONFIGURATION),),
    )
    backup = chosen(tmp_path)
    assert backup.snapshot("etcd") == ("node01", newer)
    assert backup.snapshot(CONFIGURATION) is None
