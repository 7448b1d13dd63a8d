"""`remit doctor` says when to archive."""

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.doctor.journal import content_symptoms
from tests.support.desk import furnish


@pytest.mark.parametrize("on_postgresql", [False, pytest.param(True, marks=pytest.mark.services)])
async def test_a_large_journal_gets_a_note_until_workers_archive_it(tmp_path, monkeypatch, request, on_postgresql):
    desk = furnish(tmp_path, installation="test", url="http://127.0.0.1:1", smtp_port=1)
    if on_postgresql:
        monkeypatch.setenv("REMIT_DATABASE_URL", request.getfixturevalue("postgres_url"))
    assert (await desk.asks("migrate")).code == 0

    async def codes():
        async with open_installation(load_config(desk.home)) as at:
            return {symptom.code for symptom in await content_symptoms(at)}

    assert "journal_large" not in await codes()
    monkeypatch.setattr("server.doctor.journal._LARGE_BYTES", 100_000)
    assert "journal_large" in await codes()
    desk.settings.write_text(desk.settings.read_text() + "\n[retention]\nolder_than_days = 180\n")
    assert "journal_large" not in await codes()
