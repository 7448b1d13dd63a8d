"""`remit up` with its HTTP gateway, worker and jobs in the test's event loop, where they share the test's clock."""

import asyncio
import threading
from unittest import mock

from _remit import platform
from adapters.notify.desktop import DesktopNotifier
from execution.worker import Worker
from server.app import open_installation
from server.cli.run import up
from server.configuration.loader import load_config
from server.endpoints.http_server import bind
from server.hosting.processes import processes
from server.jobs.server_checks import ServerWatch
from server.observability.logs import JsonFormatter
from server.runtime.children.child_processes import ChildSupervisor


class RunningRemit:
    """`notifications` has what the person's desktop has shown."""

    def __init__(self, desk, monkeypatch):
        self.desk = desk
        self.notifications = []
        self._task = None
        self._latest = {}
        self._ready = asyncio.Event()
        loop_thread = threading.current_thread()
        show = up.UpSession.show

        def show_summary(session, data, lines):
            if threading.current_thread() is loop_thread:  # it would print into the output of another command
                self._ready.set()
            else:
                show(session, data, lines)

        monkeypatch.setattr(up.UpSession, "show", show_summary)
        monkeypatch.setattr(DesktopNotifier, "find", lambda variable: self)
        monkeypatch.setattr(ChildSupervisor, "start", lambda supervisor: self._start_roles(supervisor.config))
        monkeypatch.setattr(ChildSupervisor, "stop", lambda supervisor: self._stop_roles())
        monkeypatch.setattr(processes, "stop_on_signals", lambda: self._roles_stop)
        monkeypatch.setattr(platform, "on_termination", lambda callback: setattr(self, "_interrupt", callback))
        for kind in (Worker, ServerWatch):
            monkeypatch.setattr(kind, "run", self._keeping_instance(kind))

    @property
    def is_on(self):
        if self._task and self._task.done():
            self._task.result()
        return self._task is not None

    @property
    def is_working(self):
        return self.is_on and self._latest[Worker].running > 0

    def end_pause_of_checks(self):
        """This job waits on an event, so the clock cannot wake it. It still decides for itself what is due."""
        self._latest[ServerWatch]._has_news.set()

    async def show(self, title, text, url):
        self.notifications.append(f"{title} {text} {url}")

    async def start(self):
        with mock.patch.object(up, "with_installation", return_value=False) as serving:
            assert (await self.desk.asks("up")).code == 0
        self._ready.clear()
        self._task = asyncio.create_task(self._serve(serving.call_args.args[1]))
        self._task.add_done_callback(lambda task: self._ready.set())
        await self._ready.wait()
        assert self.is_on

    async def stop(self):
        task = self._task
        self._task = None
        if task:
            self._interrupt()
            await task

    async def _serve(self, start_or_join):
        is_restarting = True
        while is_restarting:
            async with open_installation(load_config(self.desk.home)) as installation:
                is_restarting = await start_or_join(installation)

    async def _start_roles(self, config):
        self._roles_stop = asyncio.Event()
        self._listener = bind(config.settings.http.host, config.settings.http.port)
        front = processes.http_transport(self._listener, "test", with_worker=True, metrics=None)
        gateway = processes.run_gateway(
            config,
            front,
            JsonFormatter(),
            with_worker=True,
            grace_s=config.settings.engine.drain_s,
            endpoint=self._listener,
        )
        self._roles = asyncio.create_task(gateway)
        earlier = self._latest.get(Worker)
        while self._latest.get(Worker) is earlier and not self._roles.done():
            await asyncio.wait([self._roles], timeout=0.02)
        return {}

    async def _stop_roles(self):
        self._roles_stop.set()
        with self._listener:
            await self._roles

    def _keeping_instance(self, kind):
        run = kind.run

        def run_and_keep(instance, *arguments, **options):
            self._latest[kind] = instance
            return run(instance, *arguments, **options)

        return run_and_keep
