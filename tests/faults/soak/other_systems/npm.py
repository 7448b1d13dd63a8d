"""Installs public programs from npm, each in its own folder."""

from tests.support.pypi import RELEASES, run


def npm_program(package, version):
    """Return the program that is named after the package. Later runs use it again."""
    name = package.rpartition("/")[2]
    folder = RELEASES / f"{name}-{version}"
    program = folder / "node_modules/.bin" / name
    if not program.exists():
        run("npm", "install", "--ignore-scripts", "--no-audit", "--prefix", folder, f"{package}@{version}")
    return str(program)
