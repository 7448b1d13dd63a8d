"""Checks each pair against the read that it names.

Only `remit intent check` does this. In a running Remit, such a mistake costs the diff and must not stop the server.
"""

from collections.abc import Iterator, Mapping

from server.intents.declared.schema import require, suggest_spelling
from server.intents.wrapped.file import WrappedFile, WrappedTool, locate_errors


def check_pair_reads(file: WrappedFile) -> None:
    """Raise ConfigError if a pair names a tool, or an argument of it, that does not exist."""
    reads = _reads(file)
    known = [*reads, *(tool.name for tool in file.tools), *file.off]
    for tool in file.tools:
        for number, pair in enumerate(tool.pairs, 1):
            key = f"pair.{number}" if len(tool.pairs) > 1 else "pair"
            with locate_errors(file.source, tool.name):
                fix = suggest_spelling(pair.read, reads)
                require(pair.read in known, f"{key}.read", f'there is no tool "{pair.read}"', fix)
                if pair.read in reads:
                    _check_arguments(f"{key}.arguments", pair.arguments, reads[pair.read])


def unusable_read_warnings(file: WrappedFile) -> Iterator[str]:
    """Warn about the pairs whose read is not in the mode `read`."""
    reads = _reads(file)
    for_any_pair = [name for name, read in reads.items() if not read.is_for_previews_only]
    for tool in file.tools:
        unusable = [pair.read for pair in tool.pairs if pair.read not in (reads if pair.raw else for_any_pair)]
        for read in dict.fromkeys(unusable):
            yield f"{tool.name}: Its pair shows nothing, because {read} is not in the mode read."


def _reads(file: WrappedFile) -> dict[str, WrappedTool]:
    return {tool.name: tool for tool in (*file.pair_reads, *file.tools) if tool.is_read}


def _check_arguments(key: str, arguments: Mapping[str, object], read: WrappedTool) -> None:
    declared = read.declared_arguments(arguments)
    for name in arguments:
        fix = suggest_spelling(name, read.declaration.arguments)
        require(name in declared, f"{key}.{name}", f"is not an argument of {read.name}", fix)
    schema = read.input_schema.document
    for name in schema.get("required") or ():
        described = schema.get("properties", {}).get(name)
        has_default = isinstance(described, dict) and "default" in described
        require(name in arguments or has_default, key, f'lacks "{name}", which {read.name} requires', "Add it.")
