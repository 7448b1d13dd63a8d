"""How an accepted intent is carried out: journal, orchestrator, reconciliation."""

import remit._moved  # noqa: F401 - installs the aliases for old import paths
