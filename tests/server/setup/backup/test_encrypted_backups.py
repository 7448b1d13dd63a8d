"""Encryption, the operator's command, destinations and full disks."""

import errno
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa

from server.configuration.loader import load_config
from server.configuration.recipients import parse_recipient
from server.doctor.support_bundle import redacted_configuration
from server.setup.backup import backup, encryption, workspace
from tests.support.availability import require_service
from tests.support.backups import new_identity, set_backup, write_script
from tests.support.desk import Desk
from tests.system.e2e.world import REMIT, environment


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    (tmp_path / "out").mkdir()
    return desk


@pytest.fixture
def key(desk, tmp_path):
    set_backup(desk, recipients=[new_identity(tmp_path / "key.txt")])
    return tmp_path / "key.txt"


@pytest.fixture
def other_disk(tmp_path):
    parents = [each for each in map(Path, ("/dev/shm", "/var/tmp")) if each.is_dir()]
    parent = next((each for each in parents if each.stat().st_dev != tmp_path.stat().st_dev), None)
    if parent is None:
        pytest.skip("this machine has one file system")
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        yield Path(folder)


def back_up(desk, folder):
    made = desk.remit("backup", str(folder), "--allow-unencrypted")
    assert made.code == 0, made.stdout
    return Path(made.document["file"])


def ssh_key(file, private):
    form = serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
    file.write_bytes(private.private_bytes(*form))
    public = private.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return f"{public.decode()} olivia@laptop"


def is_alive(pid):
    stat = Path(f"/proc/{pid}/stat")
    return stat.exists() and stat.read_text().rpartition(") ")[2][0] not in "ZX"


def test_any_recipient_opens_the_backup(desk, tmp_path):
    keys = [tmp_path / name for name in ("age", "ed25519", "rsa")]
    recipients = [
        new_identity(keys[0]),
        ssh_key(keys[1], ed25519.Ed25519PrivateKey.generate()),
        ssh_key(keys[2], rsa.generate_private_key(65537, 2048)),
    ]
    set_backup(desk, recipients=recipients)
    file = back_up(desk, tmp_path / "out")
    assert file.name.endswith(".tar.gz.age")
    assert file.stat().st_mode & 0o777 == 0o600
    assert not tarfile.is_tarfile(file)
    for each in keys:
        drill = Desk(tmp_path / f"{each.name}-drill")
        assert drill.remit("restore", str(file), "--identity", str(each)).code == 0
        assert drill.remit("verify").code == 0


@pytest.mark.services
def test_the_age_program_opens_it_without_remit(desk, key, tmp_path):
    require_service("age", shutil.which("age"))
    plain = tmp_path / "plain.tar.gz"
    subprocess.run(["age", "--decrypt", "-i", key, "-o", plain, back_up(desk, tmp_path / "out")], check=True)
    with tarfile.open(plain) as packed:
        assert packed.extractfile("home/remit.toml").read() == desk.settings.read_bytes()
    assert Desk(tmp_path / "drill").remit("restore", str(plain)).code == 0


def test_a_backup_without_recipients_says_that_it_is_not_encrypted(desk, tmp_path):
    set_backup(desk, allow_unencrypted=True)
    assert "not encrypted" in desk.remit("backup", str(tmp_path / "out"), as_json=False).stdout
    (file,) = (tmp_path / "out").iterdir()
    assert file.name.endswith(".tar.gz")


def test_a_missing_or_wrong_key_and_a_cut_file_restore_nothing(desk, key, tmp_path):
    file, new = back_up(desk, tmp_path / "out"), Desk(tmp_path / "new/home")
    new_identity(other := tmp_path / "other.txt")
    assert new.remit("restore", str(file)).error == "identity_needed"
    assert new.remit("restore", str(file), "--identity", str(other)).error == "wrong_identity"
    assert new.remit("restore", str(file), "--identity", str(desk.settings)).error == "usage"
    whole = file.read_bytes()
    flipped = whole[:-50] + bytes([whole[-50] ^ 1]) + whole[-49:]
    for content in (whole[:30], whole[: len(whole) // 2], whole[:-1], flipped):
        file.write_bytes(content)
        assert new.remit("restore", str(file), "--identity", str(key)).error == "backup_damaged"
    assert list((tmp_path / "new").iterdir()) == []


@pytest.mark.parametrize("recipient", ["age1" + "q" * 58, "ssh-ed25519 AAAA", "AGE-SECRET-KEY-1PRIVATE", ""])
def test_a_bad_recipient_is_refused_when_the_file_is_loaded(desk, recipient):
    set_backup(desk, recipients=[recipient])
    refused = desk.remit("ls")
    assert refused.error == "config_invalid"
    assert "backup.recipients" in refused.stdout
    assert "1PRIVATE" not in refused.stdout


def test_a_key_that_cannot_be_used_is_told_why():
    def rsa_key(bits):
        public = rsa.RSAPublicNumbers(65537, 2**bits - 1).public_key()
        return public.public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH).decode()

    causes = {
        "age1pq1" + "q" * 1900: "post-quantum",
        "age1yubikey1" + "q" * 59: "plugin",
        "age1" + "q" * 50: "incomplete",
        rsa_key(8192): "8192 bits",
        rsa_key(1024): "1024 bits",
    }
    for recipient, cause in causes.items():
        with pytest.raises(ValueError, match=cause):
            parse_recipient(recipient)


@pytest.mark.services
def test_the_age_program_stands_in_for_pyrage(desk, key, tmp_path, monkeypatch):
    require_service("age", shutil.which("age"))
    from_pyrage = back_up(desk, tmp_path / "out")
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "pyrage", None)
        private, public = encryption.new_key()
        (own := tmp_path / "own").write_text(private)
        set_backup(desk, recipients=[public, ssh_key(ssh := tmp_path / "ssh", ed25519.Ed25519PrivateKey.generate())])
        file, new = back_up(desk, tmp_path / "out"), Desk(tmp_path / "new")
        (cut := tmp_path / "cut").write_bytes(file.read_bytes()[:-1])
        (mistyped := tmp_path / "mistyped").write_text(private[:-1])
        assert new.remit("restore", str(cut), "--identity", str(own)).error == "backup_damaged"
        assert new.remit("restore", str(file), "--identity", str(key)).error == "wrong_identity"
        assert new.remit("restore", str(file), "--identity", str(mistyped)).error == "usage"
        assert new.remit("restore", str(file), "--identity", str(ssh)).code == 0
        assert Desk(tmp_path / "second").remit("restore", str(from_pyrage), "--identity", str(key)).code == 0
    assert Desk(tmp_path / "third").remit("restore", str(file), "--identity", str(own)).code == 0


def test_without_pyrage_and_age_nothing_is_written_in_plain_text(desk, key, tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "pyrage", None)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert desk.remit("backup", str(tmp_path / "out")).error == "encryption_unavailable"
    assert list((tmp_path / "out").iterdir()) == []
    assert desk.remit("ls").code == 0


def test_a_restore_over_a_home_keeps_its_later_recipients(desk, tmp_path):
    old = back_up(desk, tmp_path / "out")
    set_backup(desk, recipients=[new_identity(tmp_path / "key.txt")])
    assert desk.remit("restore", str(old), "--replace").code == 0
    assert back_up(desk, tmp_path / "out").suffix == ".age"


def test_the_command_gets_the_file_and_only_the_named_variables(desk, key, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_PROFILE", "backups")
    monkeypatch.setenv("OTHER_SECRET", "not for the command")
    script = write_script(tmp_path / "send", f'cp "$1" {tmp_path}/out; env > {tmp_path}/env')
    set_backup(desk, command=[str(script), "{file}"], variables=["AWS_PROFILE"])
    made = desk.remit("backup").document
    assert (tmp_path / "out" / Path(made["file"]).name).read_bytes() == Path(made["file"]).read_bytes()
    assert "AWS_PROFILE=backups" in (tmp_path / "env").read_text()
    assert "OTHER_SECRET" not in (tmp_path / "env").read_text()


@pytest.mark.parametrize(
    ("body", "cause"),
    [('echo "denied for $TOKEN" >&2; exit 3', "status 3"), ("sleep 600 & echo $! > pid; wait", "did not finish")],
)
def test_a_command_that_fails_or_hangs_fails_the_backup(desk, key, tmp_path, monkeypatch, body, cause):
    older = back_up(desk, tmp_path / "out")
    monkeypatch.setenv("TOKEN", "a-token-0123456789")
    command = [str(write_script(tmp_path / "send", body)), "{file}"]
    set_backup(desk, command=command, variables=["TOKEN"], timeout_s=60 if "exit" in body else 2)
    failed = desk.remit("backup", str(tmp_path / "out"))
    assert (failed.code, failed.error) == (1, "backup_not_sent")
    assert cause in failed.stdout
    assert "a-token-0123456789" not in failed.stdout
    assert older.exists()
    assert {file.suffix for file in (tmp_path / "out").iterdir()} == {".age"}
    if "exit" in body:
        assert "denied for" in failed.stdout
    else:
        assert not is_alive(int((desk.home / "pid").read_text()))
    symptoms = desk.remit("doctor", "--offline").document["symptoms"]
    assert "backup_failed" in {each["code"] for each in symptoms}


def test_a_command_must_name_the_file(desk):
    set_backup(desk, command=["rclone copy {file} remote:"])
    assert desk.remit("backup").error == "config_invalid"


def test_standard_output_and_a_missing_folder_are_usage_errors(desk, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path / "out")
    for destination in ("-", "new/", "new/.", ""):
        assert desk.remit("backup", destination).code == 2
    assert list((tmp_path / "out").iterdir()) == []
    assert back_up(desk, "new") == tmp_path / "out/new"


def test_another_disk_gets_one_file_and_no_database_is_opened_there(desk, other_disk):
    events = []

    def record(event, arguments):
        if event in ("open", "sqlite3.connect", "os.mkdir") and str(other_disk) + "/" in str(arguments[0]):
            events.append(event)

    sys.addaudithook(record)
    file = back_up(desk, other_disk)
    assert events == ["open"]
    assert list(other_disk.iterdir()) == [file]


def test_a_full_home_is_built_in_the_destination_only_if_nothing_is_encrypted(desk, tmp_path, other_disk, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=workspace.RESERVE_BYTES))
    assert desk.remit("backup", str(tmp_path / "out"), "--allow-unencrypted").error == "no_room"
    older = back_up(desk, other_disk)
    set_backup(desk, recipients=[new_identity(tmp_path / "key.txt")])
    assert desk.remit("backup", str(other_disk)).error == "no_room"
    assert list(other_disk.iterdir()) == [older]


def test_a_disk_that_fills_up_during_the_work_keeps_its_reserve(desk, key, tmp_path, monkeypatch):
    free = iter([2**40])
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=next(free, workspace.RESERVE_BYTES)))
    assert desk.remit("backup", str(tmp_path / "out")).error == "no_room"
    assert list((desk.home / "backups").glob(".*")) == []


@pytest.mark.parametrize("size", [0, 3_000_000])
def test_a_full_destination_is_named_and_keeps_its_older_backups(desk, key, tmp_path, monkeypatch, size):
    (desk.home / "large").write_bytes(os.urandom(size))
    older = back_up(desk, tmp_path / "out")

    def check_room(home, folder, needed_bytes=0):
        if folder == tmp_path / "out":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(workspace, "check_room", check_room)
    message = desk.remit("backup", str(tmp_path / "out")).document["error"]["message"]
    assert "No space left" in message
    assert str(tmp_path / "out") in message
    assert list((tmp_path / "out").iterdir()) == [older]


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_signal_ends_the_command_too(desk, key, tmp_path, number):
    os.mkfifo(started := tmp_path / "started")
    set_backup(desk, command=[str(write_script(tmp_path / "send", f"echo $$ > {started}; exec sleep 600")), "{file}"])
    without_nohup = partial(signal.signal, signal.SIGHUP, signal.SIG_DFL)
    command = [*REMIT, "backup", "--home", desk.home]
    with subprocess.Popen(command, env=environment(), preexec_fn=without_nohup) as process:
        pid = int(started.read_text())
        process.send_signal(number)
    assert process.returncode != 0
    assert not is_alive(pid)


def test_the_next_backup_deletes_what_a_killed_one_has_left(desk, tmp_path):
    (abandoned := desk.home / "backups/.remit-backup-killed").mkdir(parents=True)
    back_up(desk, tmp_path / "out")
    assert not abandoned.exists()


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_any_key_in_a_file_with_comments_opens_the_backup(desk, tmp_path, encoding):
    age, other, right = (tmp_path / name for name in ("age", "other", "right"))
    new_identity(age)
    ssh_key(other, ed25519.Ed25519PrivateKey.generate())
    set_backup(desk, recipients=[ssh_key(right, ed25519.Ed25519PrivateKey.generate())])
    text = "".join(f"# {each.name}\n{each.read_text()}\n" for each in (age, other, right))
    (keys := tmp_path / "my keys").write_text(text, encoding=encoding, newline="\r\n")
    file = back_up(desk, tmp_path / "out")
    assert Desk(tmp_path / "drill").remit("restore", str(file), "--identity", str(keys)).code == 0


def test_an_encrypted_backup_is_restored_from_a_pipe(desk, key, tmp_path):
    def restore(*options):
        with subprocess.Popen(["cat", file], stdout=subprocess.PIPE) as download:
            return Desk(tmp_path / "drill").remit("restore", f"/dev/fd/{download.stdout.fileno()}", *options)

    file = back_up(desk, tmp_path / "out")
    assert restore().error == "identity_needed"
    assert restore("--identity", str(key)).code == 0


def test_no_plain_text_is_written_where_a_linked_backups_folder_leads(desk, key, tmp_path):
    (desk.home / "backups").symlink_to(tmp_path / "out")
    outside = []

    def check(copy):
        outside.extend((tmp_path / "out").iterdir())

    file, manifest = backup.back_up(load_config(desk.home), desk.home / "backups", check)
    assert outside == []
    assert list((tmp_path / "out").iterdir()) == [file]
    assert [name for name in (*manifest.folders, *manifest.files) if name.startswith(("backup", ".backup"))] == []


def test_a_journal_that_is_a_link_is_backed_up_as_a_file(desk, tmp_path):
    (desk.home / "remit.db").symlink_to((desk.home / "remit.db").rename(tmp_path / "journal.db"))
    file, drill = back_up(desk, tmp_path / "out"), Desk(tmp_path / "drill")
    assert drill.remit("restore", str(file)).code == 0
    assert not (drill.home / "remit.db").is_symlink()


def test_a_restore_over_a_home_without_recipients_keeps_the_backups(desk, tmp_path):
    set_backup(desk, daily=True)
    older = back_up(desk, tmp_path / "out")
    set_backup(desk, recipients=[new_identity(key := tmp_path / "key.txt")])
    newer, new = back_up(desk, tmp_path / "out"), Desk(tmp_path / "new")
    assert new.remit("restore", str(older)).code == 0
    assert new.remit("restore", str(newer), "--identity", str(key), "--replace").code == 0
    assert back_up(new, tmp_path / "out").suffix == ".age"


def test_a_restore_over_an_older_home_does_not_bring_back_its_recipient(desk, key, tmp_path):
    older, new = back_up(desk, tmp_path / "out"), Desk(tmp_path / "new")
    set_backup(desk, recipients=[recipient := new_identity(later := tmp_path / "later.txt")])
    assert desk.remit("freeze", "on", "--reason", "shows which journal is later").code == 0
    assert new.remit("restore", str(older), "--identity", str(key)).code == 0
    assert new.remit("restore", str(back_up(desk, tmp_path / "out")), "--identity", str(later), "--replace").code == 0
    assert load_config(new.home).settings.backup.recipients == (recipient,)


def test_a_support_bundle_leaves_out_the_commands_arguments(desk):
    set_backup(desk, command=["curl", "-u", "olivia:hunter2", "-T", "{file}", "https://example.org/?sig=hunter2"])
    shown = str(redacted_configuration(load_config(desk.home)))
    assert "curl" in shown
    assert "hunter2" not in shown
