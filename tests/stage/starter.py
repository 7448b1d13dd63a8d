"""Forks Remit's processes from one that has imported Remit already, because the imports cost more than most tests.

Once `install` has run, `subprocess.Popen` (and therefore asyncio and the MCP SDK) does this for every command that
`_program_of` recognizes, also inside `remit up`. The caller adopts the fork, so it is an ordinary child: its pid,
signals, streams, environment and exit status behave as after a cold start. Anything that must be set before the
interpreter starts, such as LD_PRELOAD, causes a cold start, and so does `cold()`. Only Linux can adopt processes.
"""

import atexit
import contextlib
import ctypes
import gc
import importlib
import io
import marshal
import os
import pkgutil
import runpy
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path
from subprocess import Popen

ROOT = Path(__file__).parents[2]
LAUNCHER = Path(__file__).with_name("launcher.py")
PACKAGES = ("capabilities", "execution", "adapters", "server", "remit")
SCRIPTS = (str(Path(sys.executable).with_name("remit")), str(ROOT / "tests/testbeds/notes_mcp.py"))
LAZY_LIBRARIES = (
    *("aiosqlite", "sqlalchemy.dialects.sqlite", "sqlalchemy.dialects.postgresql", "psycopg", "alembic.command"),
    *("anyio._backends._asyncio", "httpcore", "httpcore2", "h11", "encodings.idna", "concurrent.futures.thread"),
    *("uvicorn.protocols.http.auto", "uvicorn.lifespan.on", "uvicorn.loops.auto", "mcp.server.mcpserver"),
)
PARENTS = frozenset({"up", "serve", "worker", "demo"})
"""The commands that start more of Remit's processes."""
MESSAGE_BYTES_MAX = 200_000
COMMAND_LINE_BYTES = 4_000
START_MAX_S = 180
IDLE_MAX_S = 240
_HARMLESS = (
    *("PYTHONPATH", "PYTHONUNBUFFERED", "PYTHONDONTWRITEBYTECODE", "LD_LIBRARY_PATH"),
    *("PYTHON_VERSION", "PYTHON_SHA256"),  # set by container images
)
_KNOWN_HOOKS = ("_remit.platform", "_remit._platform", "tests.stage.starter")  # the second is in earlier releases
_TEMPORARY = tempfile.gettempdir()
_PR_SET_CHILD_SUBREAPER = 36  # prctl(2)
_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None

_starters = {}  # sockets, by source folder
_processes = {}  # of the starters that this process has started
_last_used = {}
_lock = threading.Lock()
_warm_in = None  # the process that may use them


def launching():
    """The words that start `remit`."""
    return (sys.executable, "-m", "server")


def install(*, prepare=False):
    """Make this process start Remit warm. `prepare` does the imports now, so that no test has to wait for them."""
    global _warm_in
    if _LIBC is not None:
        subprocess.Popen, _warm_in = WarmPopen, os.getpid()
        if prepare:
            _starter_of(str(ROOT))


@contextlib.contextmanager
def cold():
    """Start every process normally during the block."""
    global _warm_in
    before, _warm_in = _warm_in, None
    try:
        yield
    finally:
        _warm_in = before


def end_idle(idle_s=IDLE_MAX_S):
    """End the starters of earlier releases that are no longer used. They take 200 MB each, in every test process."""
    with _lock:
        for source in _processes.keys() - {str(ROOT)}:
            if time.monotonic() - _last_used[source] >= idle_s:
                if source in _starters:
                    _starters.pop(source).close()
                _processes[source].kill()  # a fork of this process may still hold the socket
                _processes.pop(source).wait()


def default_sigint():
    """A `preexec_fn`. Where tests run in the background, SIGINT is ignored, and a child inherits that."""
    signal.signal(signal.SIGINT, signal.default_int_handler)


def starts_warm(args, options):
    """Whether `WarmPopen` would fork this command."""
    return _program_of(args, options) is not None


class WarmPopen(Popen):
    def __init__(self, args, *positional, **options):
        program = None if positional else _program_of(args, options)
        if program is None:
            super().__init__(args, *positional, **options)
            return
        with _lock:
            starter = _starter_of(program["source"])
            # Popen prepares the pipes, folder, environment and session for the launcher, and the fork takes them over.
            launcher = [sys.executable, "-I", "-S", LAUNCHER, str(starter.fileno())]
            super().__init__(launcher, **options | {"pass_fds": [starter.fileno()]})
            assert os.waitpid(self.pid, 0)[1] == 0, "the launcher failed"
            _LIBC.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
            try:
                starter.send(marshal.dumps(program))
                self.pid, self.args = int(_receive(starter)), args
            except BaseException:  # a late answer must not be taken for the next one
                _starters.pop(program["source"]).close()
                raise
            finally:
                _LIBC.prctl(_PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


def _receive(starter):
    waiting = select.poll()
    waiting.register(starter)
    assert waiting.poll(START_MAX_S * 1000), "the starter does not answer"
    answer = starter.recv(32)
    assert answer, "the starter has ended"
    return answer


def _program_of(args, options):
    """Describe what a fork has to run, or return None if the command needs a cold start."""
    if _warm_in != os.getpid():
        return None
    special = ("shell", "executable", "pass_fds", "user", "group", "extra_groups")
    if not isinstance(args, list | tuple) or not args or any(options.get(name) for name in special):
        return None
    before_exec = options.get("preexec_fn")
    if before_exec and before_exec.__module__ not in _KNOWN_HOOKS:
        return None
    words = [os.fsdecode(word) for word in args]
    rest = words[1:] if words[0] == sys.executable else words if words[0] in SCRIPTS else []
    safe_path = rest[:1] == ["-P"]
    match rest[safe_path:]:
        case ["-m", module, *arguments] if module.partition(".")[0] in (*PACKAGES, "tests"):
            target = {"module": module, "safe_path": safe_path}
        case [script, *arguments] if script in SCRIPTS:
            target = {"script": script, "safe_path": safe_path}
        case _:
            return None
    source = _source_of(os.environ if options.get("env") is None else options["env"])
    if source is None or sum(map(len, words)) > MESSAGE_BYTES_MAX // 8:
        return None
    hook = before_exec and f"{before_exec.__module__}:{before_exec.__name__}"
    return target | {"source": source, "words": words, "arguments": arguments, "before_exec": hook}


def _source_of(environment):
    """Return the folder that Remit would be imported from, or None if the environment changes the interpreter."""
    for name, value in environment.items():
        if name in ("LANG", "LC_ALL", "LC_CTYPE") and value != os.environ.get(name):
            return None
        if name.startswith(("LD_", "PYTHON", "COVERAGE_", "COV_")) and name not in _HARMLESS:
            return None
    folders = _python_path(environment)
    if not all(os.path.isabs(folder) for folder in folders):
        return None
    source, *others = folders or [str(ROOT)]
    if any(Path(folder, "sitecustomize.py").exists() for folder in others):
        return None
    return source if Path(source, "server/cli/main.py").exists() else None


def _python_path(environment):
    return [folder for folder in str(environment.get("PYTHONPATH") or "").split(os.pathsep) if folder]


def _starter_of(source):
    if source not in _starters:
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            process = Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno()), source, " " * COMMAND_LINE_BYTES],
                env={"PATH": os.defpath, "PYTHONPATH": source, "PYTHONUTF8": "1", "TMPDIR": _TEMPORARY},
                cwd="/",
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                process_group=0,
            )
        atexit.register(process.wait)
        atexit.register(ours.close)  # the starter ends with this socket, also if we are killed
        _starters[source] = ours
        _processes[source] = process
    _last_used[source] = time.monotonic()
    return _starters[source]


def preload(source, *modules):
    """Import everything that a command may import, and keep it out of garbage collections, which would copy it."""
    gc.disable()
    for package in PACKAGES:
        for file in sorted(Path(source, package).rglob("*.py")):
            parts = file.relative_to(source).with_suffix("").parts
            if not {"__main__", "_supervised", "migrations", "_compat", "testing"} & set(parts):
                importlib.import_module(".".join(parts).removesuffix(".__init__"))
    for module in (*LAZY_LIBRARIES, *modules):
        importlib.import_module(module)
    if source == str(ROOT):
        _fill_caches()
        importlib.import_module("tests.support.ports").use_for_new_homes()
    else:
        _compile_released_sql()
    gc.freeze()
    gc.enable()


def _compile_released_sql():
    """Each command of an earlier release would spend a quarter of its time on this. The first four cannot share it."""
    for name in ("execution.store.statements", "execution.store._sql.statements", "execution.store.sql.statements"):
        if compile_for_sqlite := getattr(sys.modules.get(name), "compile_for_sqlite", None):
            compile_for_sqlite()


def _fill_caches():
    """Build what every command would build first: its parser, the journal's SQL and the validators of declarations."""
    from sqlalchemy import create_engine

    from execution.store import opening
    from execution.store.drivers.engine import database_url, writer_engine
    from execution.store.sql import statements
    from server.cli import main
    from server.intents.declared.schema import DeclarationTable
    from tests.stage import caches

    for modules in ((), *((module,) for module in main._MODULES)):
        main._build_parser(modules)
    caches.install()
    engine = create_engine("sqlite://")
    with engine.connect() as conn:
        opening.prepare_schema(conn)
    engine.dispose()
    queries = [each for each in gc.get_objects() if type(each) is statements.CompiledQuery]
    for each in (engine, writer_engine(database_url("postgresql://localhost/none"))):  # only its dialect is used
        for query in queries:
            query.bound(each)
    models = [DeclarationTable]
    for model in models:
        model.model_rebuild()
        models += model.__subclasses__()


def _serve(caller):
    """Fork a program for each request, until the caller is gone."""
    while True:
        inherited, streams, _, _ = socket.recv_fds(caller, MESSAGE_BYTES_MAX, 3)
        program = inherited and caller.recv(MESSAGE_BYTES_MAX)
        if not program:
            os._exit(0)
        if (between := os.fork()) == 0:
            between = os.getpid()
            if os.fork() != 0:
                os._exit(0)  # this orphans the program, and the caller adopts it
            while os.getppid() == between:
                time.sleep(0.001)
            _become(marshal.loads(program), marshal.loads(inherited), streams, caller)
        for stream in streams:
            os.close(stream)
        os.waitpid(between, 0)


def _become(program, inherited, streams, caller):
    code = 1
    try:
        with caller:
            try:
                _inherit(program, inherited, streams, caller)
            finally:
                caller.send(b"%d" % os.getpid())
        code = _run(program)
    except BaseException:  # noqa: BLE001 - reported as the interpreter would
        traceback.print_exc()
    finally:
        os._exit(code)


def _inherit(program, inherited, streams, caller):
    os.setsid() if inherited["new_session"] else os.setpgid(0, inherited["group"])
    if PARENTS & set(program["arguments"]):
        _fork_own_starter(program["source"], streams, caller)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    os.environ.clear()
    os.environ.update(inherited["environment"])
    os.chdir(inherited["folder"])
    os.umask(inherited["umask"])
    time.tzset()
    tempfile.tempdir = None
    for number in (signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGTERM):
        usual = signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL
        signal.signal(number, signal.SIG_IGN if number in inherited["ignored"] else usual)
    streams = [_open_stream(number, *encoding) for number, encoding in enumerate(inherited["encodings"])]
    sys.stdin, sys.stdout, sys.stderr = sys.__stdin__, sys.__stdout__, sys.__stderr__ = streams
    _show_command_line(program["words"])
    if program["before_exec"]:
        pkgutil.resolve_name(program["before_exec"])()


def _fork_own_starter(source, streams, caller):
    """A process can adopt only its descendants, and it cannot fork safely once it runs."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if (starter := os.fork()) == 0:
        try:
            for descriptor in (ours.detach(), caller.detach(), *streams):
                os.close(descriptor)
            _serve(theirs)
        finally:
            os._exit(1)
    os.setpgid(starter, 0)
    theirs.close()
    _starters[source] = ours
    install()


def _open_stream(number, encoding, errors):
    unbuffered = number > 0 and bool(os.environ.get("PYTHONUNBUFFERED"))
    binary = open(number, "wb" if number else "rb", buffering=0 if unbuffered else -1, closefd=False)  # noqa: SIM115 - a standard stream
    by_line = not unbuffered and (number == 2 or binary.isatty())
    return io.TextIOWrapper(binary, encoding, errors, newline="\n", line_buffering=by_line, write_through=unbuffered)


def _show_command_line(words):
    """Overwrite the starter's arguments, which `ps` and `remit doctor` read (proc(5): arg_start and arg_end)."""
    start, end = map(int, Path("/proc/self/stat").read_text().rpartition(")")[2].split()[45:47])
    line = b"\0".join(map(os.fsencode, words))[: end - start - 1]
    ctypes.memmove(start, line.ljust(end - start, b"\0"), end - start)


def _run(program):
    """Run the program and end it as the interpreter would, but without freeing every imported module."""
    sys.argv[:] = [program.get("script", "-m"), *program["arguments"]]
    sys.path[1:1] = _python_path(os.environ)[1:]  # after Remit's own folder, as in PYTHONPATH
    if not program["safe_path"]:
        sys.path.insert(0, os.path.dirname(program["script"]) if "script" in program else os.getcwd())
    code = None
    try:
        if "script" in program:
            runpy.run_path(program["script"], run_name="__main__")
        else:
            sys.modules.pop(f"{program['module']}.__main__", None)
            if not hasattr(sys.modules.get(program["module"]), "__path__"):
                sys.modules.pop(program["module"], None)
            runpy.run_module(program["module"], run_name="__main__", alter_sys=True)
    except SystemExit as ended:
        code = ended.code
    except KeyboardInterrupt:
        traceback.print_exc()
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.raise_signal(signal.SIGINT)
    if not isinstance(code, int | None):
        print(code, file=sys.stderr)
        code = 1
    threading._shutdown()  # as multiprocessing ends its children
    atexit._run_exitfuncs()
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except OSError:
        traceback.print_exc()
        return 120
    return code or 0


if __name__ == "__main__":
    preload(sys.argv[2])
    _serve(socket.socket(fileno=int(sys.argv[1])))
