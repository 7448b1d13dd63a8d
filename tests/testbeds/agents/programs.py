"""How each agent program is pointed at the scripted model, given a server, restricted and run for one turn."""

import json
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Final

import tomlkit

from tests.testbeds.agents.isolation import require_isolation
from tests.testbeds.agents.model import Call, Script, ScriptedModel
from tests.testbeds.agents.model_apis import (
    AnthropicMessages,
    GeminiContent,
    ModelApi,
    OpenAiChat,
    OpenAiChatWithCodeMode,
    OpenAiResponses,
)

RUN_MAX_S: Final = 900
PROMPT: Final = "Do the job."
_NO_KEY: Final = "not-a-key"


@dataclass(frozen=True)
class Finished:
    code: int
    output: str


class AgentProgram:
    """One program, with a user's home folder, a project folder and a model of its own."""

    name: ClassVar[str]
    client: ClassVar[str] = ""
    """What Remit calls it, if that is not its `name`."""
    api: ClassVar[ModelApi]
    config_name: ClassVar[str]
    turn_command: ClassVar[Sequence[str]]
    follows_tool_changes: ClassVar[bool] = True
    has_file_tools: ClassVar[bool] = True
    sends_schemas: ClassVar[bool] = True
    """Whether a server's tools reach the model's API as tools, and not as text."""
    full_access: ClassVar[Sequence[str]] = ()
    """The options that switch off a sandbox which is on by default."""

    def __init__(self, folder: Path, path: str) -> None:
        require_isolation()
        self.model = ScriptedModel(self.api)
        self.user = folder / "user"
        self.project = folder / "project"
        self.config = self.user / self.config_name
        for each in (self.config.parent, self.project, folder / "tmp"):
            each.mkdir(parents=True)
        self.environment = {"HOME": str(self.user), "PATH": path, "LANG": "C.UTF-8", "TMPDIR": str(folder / "tmp")}
        self.run_as: Sequence[str] = ()
        """The words that start a command as another user."""
        self.use_scripted_model()

    def use_scripted_model(self) -> None:
        """Write the settings of a first start, and switch off updates and telemetry."""
        raise NotImplementedError

    def add_server(self, name: str, command: Sequence[str], *, blocked: Sequence[str]) -> None:
        """Add a server with the program's own command. Block some tools, and let the others run without a prompt."""
        raise NotImplementedError

    def tool_name(self, server: str, tool: str) -> str:
        """Return the name under which the model would call a server's tool."""
        raise NotImplementedError

    def searches(self, server: str) -> list[Call]:
        """Return the calls after which the model knows all tools of a server."""
        return []

    def run(self, *words: object) -> Finished:
        """Run a command as this user. Its output goes to a file, because its children may keep a pipe open."""
        with tempfile.TemporaryFile("w+") as output:
            done = subprocess.run(
                [*self.run_as, *map(str, words)],
                env=self.environment,
                cwd=self.project,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                timeout=RUN_MAX_S,
                check=False,
            )
            output.seek(0)
            return Finished(done.returncode, output.read())

    def check(self, *words: object) -> str:
        done = self.run(*words)
        assert done.code == 0, f"{words} exited with {done.code}:\n{done.output}"
        return done.output

    def take_turn(self, script: Script, *options: str) -> str:
        """Run one turn without a terminal, and return its output. Fails unless the script ran to its end."""
        self.model.play(script)
        output = self.check(*self.turn_command, *options, PROMPT)
        assert self.model.script is None, f"{self.name} ended the turn early:\n{output}"
        return output


class ClaudeCode(AgentProgram):
    name = "claude-code"
    api = AnthropicMessages()
    config_name = ".claude.json"
    turn_command = ("claude", "-p")

    def use_scripted_model(self):
        self.environment |= {
            "ANTHROPIC_BASE_URL": self.model.url,
            "ANTHROPIC_AUTH_TOKEN": _NO_KEY,
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            "MCP_TIMEOUT": "120000",  # for a busy machine
        }
        projects = {str(self.project): {"hasTrustDialogAccepted": True}}
        _update_json(self.config, hasCompletedOnboarding=True, projects=projects)

    def add_server(self, name, command, *, blocked):
        self.check("claude", "mcp", "add", "--scope", "user", name, "--", *command)
        permissions = {"allow": [f"mcp__{name}"], "deny": [self.tool_name(name, tool) for tool in blocked]}
        _update_json(self.user / ".claude/settings.json", permissions=permissions)

    def tool_name(self, server, tool):
        return f"mcp__{server}__{tool}"

    @property
    def settings(self) -> Path:
        return self.user / ".claude/settings.json"

    def allow_everything(self) -> None:
        """Stand in for a person who confirms every prompt."""
        _update_json(self.settings, permissions={"allow": ["Bash", "Read", "Edit", "Write"]})

    def allow_server(self, name: str) -> None:
        allowed = json.loads(self.settings.read_text())["permissions"]["allow"]
        _update_json(self.settings, permissions={"allow": [*allowed, f"mcp__{name}"]})

    def shell(self, command: str) -> Call:
        return Call("Bash", {"command": command})


class Codex(AgentProgram):
    name = "codex"
    api = OpenAiResponses()
    config_name = ".codex/config.toml"
    turn_command = ("codex", "exec", "--skip-git-repo-check")
    follows_tool_changes = False  # it ignores notifications/tools/list_changed
    has_file_tools = False
    full_access = ("--sandbox", "danger-full-access")

    def use_scripted_model(self):
        self.environment["SCRIPTED_KEY"] = _NO_KEY
        provider = {"name": "scripted", "base_url": f"{self.model.url}/v1", "env_key": "SCRIPTED_KEY"}
        settings = {
            "model": "scripted",
            "model_provider": "scripted",
            "check_for_update_on_startup": False,
            "analytics": {"enabled": False},
            "feedback": {"enabled": False},
            "model_providers": {"scripted": {**provider, "wire_api": "responses"}},
            "projects": {str(self.project): {"trust_level": "trusted"}},
        }
        self.config.write_text(tomlkit.dumps(settings))

    def add_server(self, name, command, *, blocked):
        self.check("codex", "mcp", "add", name, "--", *command)
        settings = tomlkit.parse(self.config.read_text())
        settings["mcp_servers"][name].update(disabled_tools=list(blocked), default_tools_approval_mode="approve")
        self.config.write_text(tomlkit.dumps(settings))

    def tool_name(self, server, tool):
        return tool  # the server is the namespace

    @property
    def settings(self) -> Path:
        return self.config

    def allow_everything(self) -> None:
        """`codex exec` never prompts. A login shell would reset PATH."""
        self.config.write_text(f"# Mine\nallow_login_shell = false\n{self.config.read_text()}")

    def allow_server(self, name: str) -> None:
        settings = tomlkit.parse(self.config.read_text())
        settings["mcp_servers"][name]["default_tools_approval_mode"] = "approve"
        self.config.write_text(tomlkit.dumps(settings))

    def shell(self, command: str) -> Call:
        return Call("exec_command", {"cmd": command, "yield_time_ms": 30_000})


class GeminiCli(AgentProgram):
    name = "gemini"
    api = GeminiContent()
    config_name = ".gemini/settings.json"
    turn_command = ("gemini", "-p")

    def use_scripted_model(self):
        self.environment |= {
            "GOOGLE_GEMINI_BASE_URL": self.model.url,
            "GEMINI_API_KEY": _NO_KEY,
            "GEMINI_MODEL": "gemini-2.5-pro",
            "GEMINI_CLI_NO_RELAUNCH": "true",  # otherwise each start loads the program twice
        }
        _update_json(self.user / ".gemini/trustedFolders.json", **{str(self.project): "TRUST_FOLDER"})
        _update_json(
            self.config,
            security={"auth": {"selectedType": "gemini-api-key"}},
            telemetry={"enabled": False},
            privacy={"usageStatisticsEnabled": False},
            general={"enableAutoUpdate": False, "enableAutoUpdateNotification": False},
        )

    def add_server(self, name, command, *, blocked):
        exclusions = [f"--exclude-tools={tool}" for tool in blocked]
        self.check("gemini", "mcp", "add", "--scope=user", *exclusions, "--trust", name, command[0], "--", *command[1:])

    def tool_name(self, server, tool):
        return f"mcp_{server}_{tool}"


class Opencode(AgentProgram):
    name = "opencode"
    api = OpenAiChat()
    config_name = ".config/opencode/opencode.json"
    turn_command = ("opencode", "run", "--title", "Job")

    def use_scripted_model(self):
        self.environment |= {
            "OPENCODE_DISABLE_MODELS_FETCH": "1",
            "OPENCODE_DISABLE_DEFAULT_PLUGINS": "1",
            "npm_config_offline": "true",
        }
        provider = {
            "npm": "@ai-sdk/openai-compatible",
            "options": {"baseURL": f"{self.model.url}/v1", "apiKey": _NO_KEY},
            "models": {"scripted": {}},
        }
        _update_json(self.config, autoupdate=False, share="disabled", model="own/scripted", provider={"own": provider})

    def add_server(self, name, command, *, blocked):
        self.check("opencode", "mcp", "add", name, "--", *command)
        _update_json(self.config, permission={self.tool_name(name, tool): "deny" for tool in blocked})

    def tool_name(self, server, tool):
        return f"{server}_{tool}"


class OpencodeWithGemini(Opencode):
    """opencode converts schemas differently for Google's API."""

    name = "opencode-gemini"
    api = GeminiContent()

    def use_scripted_model(self):
        super().use_scripted_model()
        provider = {
            "npm": "@ai-sdk/google",
            "options": {"baseURL": f"{self.model.url}/v1beta", "apiKey": _NO_KEY},
            "models": {"gemini-scripted": {}},
        }
        _update_json(self.config, model="own/gemini-scripted", provider={"own": provider})


class Opencode2(Opencode):
    """Version 2 has its own package, and its own forms of servers and rules."""

    name = "opencode2"
    client = "opencode"
    api = OpenAiChatWithCodeMode()
    sends_schemas = False
    turn_command = ("opencode2", "run", "--standalone", "--title", "Job")

    def add_server(self, name, command, *, blocked):
        self.check("opencode2", "mcp", "add", "--global", name, "--", *command)
        servers = json.loads(self.config.read_text())["mcp"]["servers"]
        servers[name]["timeout"] = {"startup": 120_000, "execution": 60_000}
        effects = {"*": "ask", f"{name}_*": "allow"} | {self.tool_name(name, tool): "deny" for tool in blocked}
        rules = [{"action": action, "resource": "*", "effect": effect} for action, effect in effects.items()]
        _update_json(self.config, mcp={"servers": servers}, permissions=rules)

    def searches(self, server):
        """Its catalog leaves out tools with large schemas."""
        return [Call("execute", {"code": f"return await search({json.dumps({'namespace': server})})"})]


PROGRAMS: Final = {each.name: each for each in (ClaudeCode, Codex, GeminiCli, Opencode, Opencode2)}


def _update_json(file: Path, **members: object) -> None:
    file.parent.mkdir(exist_ok=True)
    existing = json.loads(file.read_text()) if file.exists() else {}
    file.write_text(json.dumps(existing | members, indent=2))
