"""Compiles a connector to a set of tools, which agents and operators use like those of a wrapped server."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from pydantic import PydanticUserError

from execution.catalog import Place, ServerTool, ToolServer
from execution.core.calls.order import WriteOrder
from execution.intents.connectors.definition import Connector, Read, Write
from execution.intents.model import DefinitionError
from execution.intents.user_code import UserCodeError, catch_user_errors
from execution.ports.reads import ReadOperation
from server.configuration.loader import CONFIG_NAME, Config, ConfigError
from server.intents.connectors.arguments import ToolModel
from server.intents.connectors.clients import ConnectorClients
from server.intents.connectors.dry_runs import dry_run_reads
from server.intents.connectors.past_changes import past_change_operations
from server.intents.connectors.reads import read_operation
from server.intents.connectors.table_lookup import table_lookup_reads
from server.intents.connectors.writes import WriteTool
from server.intents.places import validated_places

_READ_ONLY: Final = "This system can only be read."


def compile_connector(config: Config, name: str, connector: Connector) -> ToolServer:
    """Return the tools of `[intent.NAME]`. Reads no secret and opens no connection. Raises ConfigError."""
    where = f"{config.home / CONFIG_NAME}, [intent.{name}]"
    places = validated_places(config, name, connector.settings)
    try:
        return _compile(config, name, connector, places)
    except DefinitionError as error:
        raise ConfigError(where, "the connector is invalid", str(error)) from None
    except PydanticUserError as error:
        raise ConfigError(where, error.message, "Give every argument a type that JSON can represent.") from None
    except UserCodeError:
        raise ConfigError(
            where, "the connector's `target` or `is_read_only` raised an exception", "Correct its code."
        ) from None


def _compile(config: Config, name: str, connector: Connector, places: Mapping[str, Place]) -> ToolServer:
    engine = config.settings.engine
    limits = {"approval_ttl_s": engine.approval_ttl_s, "deadline_s": engine.saga_deadline_s}
    with catch_user_errors(f"asking whether {name} is read-only"):
        is_read_only = bool(places) and all(connector.is_read_only(each.settings) for each in places.values())
    offered = [] if is_read_only else connector.writes
    writes = [WriteTool(name, connector, write, places) for write in offered]
    tools = {each.write.name: each.server_tool() for each in writes}
    tools |= {_read_key(read, connector): _read_tool(name, read, places) for read in connector.reads}
    with catch_user_errors(f"naming the target of {name}"):
        targets = {place: str(connector.target(each.settings)) for place, each in places.items()}
    reads = [*connector.reads, *dry_run_reads(offered), *table_lookup_reads(connector)]

    def operation_of(read: Read) -> ReadOperation:
        return read_operation(name, _read_key(read, connector), read, places)

    return ToolServer(
        grant=name,
        systems=(name,),
        takes_files=connector.takes_files,
        intents=tuple(each.catalog_entry(limits) for each in writes),
        reads=(*map(operation_of, reads), *past_change_operations(name, connector, operation_of)),
        tools=tools,
        ports=partial(ConnectorClients, name, connector, places),
        write_order=WriteOrder.PER_AGENT if connector.takes_turns else WriteOrder.PARALLEL,
        instructions=_READ_ONLY if is_read_only else connector.instructions,
        targets=targets,
    )


def _read_key(read: Read, connector: Connector) -> str:
    """Operators name a write as SYSTEM.TOOL, so it keeps the name if a read has the same one."""
    is_shared = any(isinstance(tool, Write) and tool.name == read.name for tool in connector.tools)
    return f"{read.name}_query" if is_shared else read.name


def _read_tool(system: str, read: Read, places: Mapping[str, Place]) -> ServerTool:
    model = ToolModel(read.arguments)
    return ServerTool(
        name=f"query_{system}_{read.name}",
        description=read.summary,
        schema_at=model.schema_at,
        check=model.check,
        read_only=True,
        places=tuple(places),
        is_connector=True,
    )
