"""Each release has a schema of its own, so a migration stops the processes of every earlier release."""

from execution.store.opening import HEAD

VERSIONS = "execution/store/migrations/versions"


def test_the_current_schema_is_newer_than_the_releases(release):
    released = max(file.name[:4] for file in (release / VERSIONS).glob("0*.py"))
    assert released < HEAD, f"add a migration to {VERSIONS}, even an empty one"
