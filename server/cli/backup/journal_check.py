"""Checks the journal of a backup, when it is made and when it is restored."""

import asyncio
from dataclasses import dataclass, field, replace
from pathlib import Path

from _remit.error_codes import ErrorCode
from server.cli.output import pluralize
from server.exits import CommandFailed


@dataclass
class JournalCheck:
    """Runs the checks of `remit verify` on a copy, without marking it as restored."""

    fix: str
    commands: int | None = None
    is_of_earlier_release: bool = False
    absent_archives: list[str] = field(default_factory=list)

    @property
    def summary(self) -> str:
        if self.commands is None:
            return "Its files are intact. Its journal belongs to another release, so run that release's `remit verify`."
        return f"Its files and its journal of {pluralize(self.commands, 'command')} and steps are intact."

    def __call__(self, home: Path) -> None:
        from execution.store.errors import StoreError

        try:
            asyncio.run(self._verify(home))
        except StoreError as error:
            if error.code not in (ErrorCode.STORE_TOO_OLD, ErrorCode.STORE_TOO_NEW):
                raise CommandFailed("backup_damaged", f"The journal is damaged: {error.what}.", self.fix) from None
            self.is_of_earlier_release = error.code == ErrorCode.STORE_TOO_OLD

    async def _verify(self, home: Path) -> None:
        from server.app import open_for_inspection
        from server.cli.journal.proofs import _compare_checkpoints, _verify_chains
        from server.configuration.loader import load_config
        from server.jobs.journal.archive import verify_archives

        async with open_for_inspection(replace(load_config(home), has_journal_copy=True)) as at:
            chains = await _verify_chains(at, lambda done, total: None)
            failed = ["its hash chains"] if chains.findings else []
            # Checkpoints that are kept elsewhere go on growing, so they can be ahead of a good copy.
            is_inside = at.config.path(at.config.settings.checkpoints.file or "").is_relative_to(home)
            if is_inside and not (await _compare_checkpoints(at, None, None)).ok:
                failed.append("its checkpoints")
            archives = await verify_archives(at)
            failed += [f"the archive {each.file}" for each in archives if each.ok is False]
        if failed:
            raise CommandFailed("backup_damaged", f"The journal does not match {' or '.join(failed)}.", self.fix)
        self.commands = chains.commands
        self.absent_archives = [each.file for each in archives if each.ok is None]
