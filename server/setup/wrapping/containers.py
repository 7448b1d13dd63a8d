"""Recognizes a server that runs in a container, and the folders of this computer that it mounts."""

import os
import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

_ENGINES: Final = frozenset({"docker", "docker-compose", "finch", "nerdctl", "podman"})


def runs_container(command: Sequence[str]) -> bool:
    """Also looks into the script of a command such as `sh -c`."""
    words = " ".join(command).split()
    return any(os.path.basename(word) in _ENGINES for word in words) and bool({"run", "exec", "start"} & set(words))


def mounted_paths(command: Sequence[str]) -> Iterator[str]:
    """Yield the source of each bind mount. A source without a slash or dot names a volume."""
    in_scripts = [part.strip("\"'") for word in command if runs_container([word]) for part in word.split()]
    for before, word in pairwise([*command, *in_scripts]):
        attached = re.fullmatch(r"(--mount(?==)|--volume(?==)|-v(?=.))=?(.*)", word, re.DOTALL)
        option, value = attached.groups() if attached else (before, word)
        if option == "--mount":
            sources = re.findall(r'(?:^|,)"?(?:src|source)=([^,"]+)', value)
        else:
            sources = value.split(":")[:1] if re.fullmatch(r"--volume|-[dit]*v", option) else []
        for source in (re.sub(r"^\$\{?HOME\}?", "~", each) for each in sources):
            if source.startswith(("/", ".", "~")):
                yield os.path.expanduser(source)
