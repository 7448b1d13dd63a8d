"""The port for reading stored content by its hash."""

from typing import Protocol, runtime_checkable


class Artifacts(Protocol):
    """Content by hash."""

    async def get(self, ref: str) -> bytes:
        """The bytes of `artifact://sha256/<64 hex>`; raises `Unprepared` (PERMANENT, artifact_missing)."""
        ...


@runtime_checkable
class WritableArtifacts(Artifacts, Protocol):
    """A content store that also keeps the images that a worker downloads."""

    async def put(self, content: bytes, *, media_type: str, now_ms: int) -> str:
        """Store the bytes and return their SHA-256."""
        ...
