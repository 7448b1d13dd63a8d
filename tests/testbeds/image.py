"""Builds deploy/Dockerfile with buildah on the base from image_install.sh, and runs commands in the image.

Commands run in a chroot as the image's user. They share this machine's network, so they must listen on loopback.
"""

import json
import os
import shutil
import ssl
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.repo.tree import ROOT
from tests.support.availability import require_service
from tests.support.scratch import scratch_parent
from tests.testbeds.child import Child

BASE = Path("/var/cache/remit/image/base-3.15.tar")
USER_ID = 10001
COMMAND_MAX_S = 540
TRUSTED = "/etc/ssl/certs/ca-certificates.crt"


class Image:
    def __init__(self, folder):
        self.folder = folder
        self.buildah = ["buildah", "--storage-driver=vfs", f"--root={folder}/storage", f"--runroot={folder}/run"]
        self.entrypoint = None

    def build(self):
        """pip trusts this machine's certificates during the build, in case the package index is behind a proxy."""
        self._buildah("from", "--name=base", "scratch")
        self._buildah("add", "base", BASE, "/")
        self._buildah("config", "--env=PATH=/usr/local/bin:/usr/sbin:/usr/bin", f"--env=PIP_CERT={TRUSTED}", "base")
        self._buildah("commit", "--rm", "base", "localhost/base")
        self._buildah(
            "build",
            "--isolation=chroot",
            "--pull-never",
            "--build-arg=BASE_IMAGE=localhost/base",
            f"--volume={ssl.get_default_verify_paths().cafile or TRUSTED}:{TRUSTED}:ro",
            f"--file={ROOT}/deploy/Dockerfile",
            "--tag=localhost/remit",
            ROOT,
        )
        self._buildah("from", "--pull-never", "--name=remit", "localhost/remit")
        self.entrypoint = json.loads(self._buildah("inspect", "remit"))["OCIv1"]["config"]["Entrypoint"]

    def _buildah(self, *words):
        return output_of([*self.buildah, *words])


class Container:
    """The image with environment variables, and with `mounts`, a folder of this machine for each path in it."""

    def __init__(self, image, variables, mounts):
        self._image = image
        options = [f"--env={name}={value}" for name, value in variables.items()]
        # /var/run is an absolute link to /run, which buildah would follow out of the chroot.
        options += [f"--volume={folder}:{path.replace('/var/run/', '/run/')}" for path, folder in mounts.items()]
        self._run = [*image.buildah, "run", "--isolation=chroot", *options, "remit", "--"]

    def execute(self, *command):
        return output_of([*self._run, *command])

    def remit(self, *arguments):
        return self.execute(*self._image.entrypoint, *arguments)

    def json(self, *arguments):
        return json.loads(self.remit(*arguments, "--json"))

    @contextmanager
    def serving(self, arguments, log):
        log.write_text("")
        process = Child([*self._run, *self._image.entrypoint, *arguments], log, stop_signal="TERM")
        try:
            process.wait_for(lambda: "Remit is running" in log.read_text())
            yield
        finally:
            process.stop()


@contextmanager
def built_image():
    require_service(
        "buildah and the base image, which need root", BASE.exists() and shutil.which("buildah") and os.geteuid() == 0
    )
    with tempfile.TemporaryDirectory(prefix="remit-image-", dir=scratch_parent()) as folder:
        image = Image(folder)
        image.build()
        yield image


def output_of(command):
    done = subprocess.run(command, input="", capture_output=True, text=True, timeout=COMMAND_MAX_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
