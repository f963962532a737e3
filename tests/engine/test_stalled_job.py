"""A job that hangs is stopped, and shows why."""

import os
from types import SimpleNamespace

import pytest

from plasmatui.operations.runner import local_jobs
from plasmatui.operations.runner.errors import NodeFailedError

WARNING = "warning: error: unable to download 'https://cache/a.nar': Could not resolve hostname (6); retrying in 281 ms"


async def test_stalled_job_shows_its_suspicious_lines(tmp_path, monkeypatch):
    monkeypatch.setattr(local_jobs, "STALL_CHECK_INTERVAL", 0.05)
    work = SimpleNamespace(
        site=SimpleNamespace(jobs_dir=tmp_path),
        operation_number=1,
        node="n1",
        cancel_reason_in_effect="",
        suspended=False,
    )

    def shorten(_):  # only once it has printed, however long its start takes
        run._stall_timeout = 0.1

    run = local_jobs.StepJob(work, "copy", shorten, stall_timeout=60.0, left_behind="nothing was changed")
    with pytest.raises(NodeFailedError) as caught:
        await run.start(("sh", "-c", 'printf "copying 3 paths\\n%s\\n" "$0"; exec sleep 60', WARNING), os.environ)
    assert (caught.value.id, caught.value.evidence) == ("stalled", (WARNING,))
    assert "A host name cannot be resolved (a guess)" in caught.value.message
