"""Makes another installation of Remit from hard links. It imports no Remit, so it also runs under a release."""

import subprocess


def link_code(copied, target):
    """Reuse a copy of Remit, because each new one takes ten seconds."""
    target.parent.mkdir(exist_ok=True)
    subprocess.run(["cp", "-al", copied, target], check=True)
    script = (program := target / "bin/remit").read_text().replace(str(copied), str(target))
    program.unlink()
    program.write_text(script)
    program.chmod(0o755)
