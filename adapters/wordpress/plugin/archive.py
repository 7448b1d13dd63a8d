"""Packs the plugin as the zip file that WordPress installs."""

import zipfile
from pathlib import Path
from typing import Final

ARCHIVE_NAME: Final = "remit.zip"
_MAIN_FILE: Final = "remit.php"
_READABLE_FILE: Final = 0o100644 << 16


def write_archive(folder: Path) -> Path:
    """Write the zip file into `folder`, replacing an older one, and return its path."""
    folder.mkdir(mode=0o700, exist_ok=True)
    (folder / ARCHIVE_NAME).touch(mode=0o600)  # like everything else in a home
    with zipfile.ZipFile(folder / ARCHIVE_NAME, "w") as archive:
        for source in sorted(Path(__file__).parent.glob("*.php")):
            # WordPress lists each file of the top folder that has a plugin header, and the must-use part has one.
            parent = "remit" if source.name == _MAIN_FILE else "remit/includes"
            entry = zipfile.ZipInfo(f"{parent}/{source.name}")
            entry.external_attr = _READABLE_FILE
            archive.writestr(entry, source.read_bytes(), zipfile.ZIP_DEFLATED)
    return folder / ARCHIVE_NAME
