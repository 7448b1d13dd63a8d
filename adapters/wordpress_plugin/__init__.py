"""The location of Remit's must-use plugin for WordPress."""

from __future__ import annotations

from pathlib import Path
from typing import Final

PLUGIN: Final = Path(__file__).parent / "remit-business-key.php"
