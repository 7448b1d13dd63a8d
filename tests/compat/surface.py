"""Prints the public interface of whichever Remit is on PYTHONPATH, as JSON.

Usage: python surface.py < OUTLINES. The input is a JSON list with the `outline_of` each release, and the output has one
interface for each. An outline decides which modules and names are inspected, so this script uses the release's import
paths.
"""

import ast
import enum
import functools
import gc
import importlib
import inspect
import json
import sys

import pydantic
import typer.main


def module_statements(node):
    """Yield the statements that run at import, including those in `if` and `try` blocks."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.If | ast.Try | ast.ExceptHandler | ast.With):
            yield from module_statements(child)
        else:
            yield child


def defined_names(statements):
    for node in statements:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.AnnAssign):
            yield node.target.id
        elif isinstance(node, ast.Assign) and not ast.unparse(node.value).startswith("TypeVar("):
            names = [part.id for part in ast.walk(node.targets[0]) if isinstance(part, ast.Name)]
            yield from ast.literal_eval(node.value) if names == ["__all__"] else names


def imports(statements):
    """Yield each name that an import binds, with the import."""
    for node in statements:
        if isinstance(node, ast.ImportFrom):
            yield from ((alias.asname or alias.name, f"from {node.module} import {alias.name}") for alias in node.names)
        elif isinstance(node, ast.Import):
            yield from ((alias.asname or alias.name.partition(".")[0], f"import {alias.name}") for alias in node.names)


def parameters(value):
    """Map each parameter to its position (None if keyword-only) and whether it is required."""
    if not (callable(value) and (inspect.isroutine(value) or inspect.isclass(value))):
        return {}
    return signature_of(value)


@functools.cache
def signature_of(value):
    """Most values are asked for once for each release, and under each module that imports them."""
    try:
        found = inspect.signature(value).parameters.values()
    except ValueError:
        return {}
    return {
        one.name: {"position": None if one.kind is one.KEYWORD_ONLY else index, "required": one.default is one.empty}
        for index, one in enumerate(found)
        if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD) and not one.name.startswith("_")
    }


def members(cls, packages):
    for base in cls.__mro__:
        if base.__module__.split(".")[0] in packages:
            yield from (name for name in {*vars(base), *inspect.get_annotations(base)} if not name.startswith("_"))


def is_private(path):
    """A leading underscore marks a private module in the releases that have the package `_remit`."""
    return any(part.startswith("_") for part in path.split("."))


def outline_of(release):
    """Read from a release's source what each of its public modules defines and imports."""
    outline = {"packages": [folder.name for folder in release.iterdir()], "defined": {}, "imported": {}}
    for file in sorted(release.rglob("*.py")):
        path = ".".join(file.relative_to(release).with_suffix("").parts).removesuffix(".__init__")
        if "migrations" not in file.parts and not (is_private(path) and (release / "_remit").exists()):
            outline["defined"][path], outline["imported"][path] = names_in(file.read_text())
    return outline


@functools.cache
def names_in(source):
    statements = [*module_statements(ast.parse(source))]
    return [*defined_names(statements)], [*imports(statements)]


def public_values(outline):
    for path, names in outline["defined"].items():
        module = importlib.import_module(path)
        for name in names:
            if not name.startswith("_") and hasattr(module, name):
                yield f"{path}:{name}", getattr(module, name)


def imported_names(outline):
    """Yield the public names that a module imports, also from libraries. A program can import them from there."""
    for path, imported in outline["imported"].items():
        module = importlib.import_module(path)
        for name, statement in imported:
            if not name.startswith("_") and hasattr(module, name):
                yield f"{path}:{name} ({statement})"


def imported_values(outline, packages):
    """Yield what public modules import from Remit's private ones. A program can call it under that public name."""
    for path, imported in outline["imported"].items():
        module = importlib.import_module(path)
        for name, statement in imported:
            source = statement.split()[1]
            is_internal = source.partition(".")[0] in packages and is_private(source)
            if is_internal and not name.startswith("_") and hasattr(module, name):
                yield f"{path}:{name}", getattr(module, name)


def flags(command, path):
    yield path
    for parameter in command.params:
        yield from (f"{path} {flag}" for flag in (*parameter.opts, *parameter.secondary_opts))
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from flags(subcommand, f"{path} {name}")


def surface(outline):
    packages = {"remit", "_remit", *outline["packages"]}
    values = dict(public_values(outline))
    if "_remit" in outline["packages"]:  # imported names are promised from 0.2.0 on
        values |= imported_values(outline, packages)
    names = {name: parameters(value) for name, value in values.items()}
    codes, fields = [], []
    for name, cls in values.items():
        if not inspect.isclass(cls):
            continue
        names |= {f"{name}.{member}": parameters(getattr(cls, member, None)) for member in members(cls, packages)}
        if issubclass(cls, enum.StrEnum):
            codes += [f"{name}={member.value}" for member in cls]
        if issubclass(cls, pydantic.BaseModel):
            fields += [f"{name}.{field.alias or key}" for key, field in cls.model_fields.items()]
    routes = [*values["server.console.pages:PAGES"], *values["server.console.signing:DEEDS"]]
    routes += [value for name, value in values.items() if name.startswith("server.") and name.endswith("PATH")]
    command = typer.main.get_command(importlib.import_module("server.cli.main").app)
    return {
        "names": names,
        "imports": [*imported_names(outline)],
        "codes": codes,
        "fields": fields,
        "routes": routes,
        "flags": [*flags(command, "remit")],
    }


if __name__ == "__main__":
    gc.disable()  # nearly everything that is built here is kept
    print(json.dumps([surface(outline) for outline in json.load(sys.stdin)]))
    gc.freeze()  # or it would be scanned at exit
