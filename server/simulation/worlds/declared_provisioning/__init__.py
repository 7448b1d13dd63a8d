"""Provisioning over HTTP: a declared intent for users to copy, and its simulation."""

from pathlib import Path
from typing import Final

DECLARATION: Final = Path(__file__).with_name("activation.toml")
