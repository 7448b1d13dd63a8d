"""Remit's plugin for WordPress. `PLUGIN` is the part that also works alone, as a must-use plugin."""

from pathlib import Path
from typing import Final

PLUGIN: Final = Path(__file__).parent / "remit-business-key.php"
