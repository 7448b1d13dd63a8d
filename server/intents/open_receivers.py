"""Keeps the steps of articles from notifying a person whose limits could hide the article from her."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from server.configuration.loader import Config
from server.configuration.phones import may_be_phone
from server.permissions.reloading import with_current_people
from server.permissions.viewer import Viewer


class OpenReceivers[R](Mapping[str, R]):
    """The receivers whose readers may see every command at this moment. Alerts build their own for a phone."""

    def __init__(self, config: Config, receivers: Mapping[str, R]) -> None:
        self._config = config
        self._receivers = receivers

    def __getitem__(self, name: str) -> R:
        if may_be_phone(name):
            viewer = Viewer.of_list(replace(self._config, settings=with_current_people(self._config)), name)
            if viewer is None or not viewer.sees_all:
                raise KeyError(name)
        return self._receivers[name]

    def __iter__(self) -> Iterator[str]:
        return (name for name in self._receivers if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)
