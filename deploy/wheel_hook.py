"""Adds the WordPress plugin to the wheel as a zip file."""

import runpy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

_PLUGIN_FOLDER = "adapters/wordpress/plugin"


class PluginArchiveHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._folder = TemporaryDirectory()
        if version == "editable":  # a copy in site-packages would go stale
            return
        write_archive = runpy.run_path(str(Path(self.root, _PLUGIN_FOLDER, "archive.py")))["write_archive"]
        archive = write_archive(Path(self._folder.name))
        build_data["force_include"][str(archive)] = f"{_PLUGIN_FOLDER}/{archive.name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._folder.cleanup()
