"""Pytest plugins that run the slow suite in parts: by risk, up to a deadline, or after an interruption."""

pytest_plugins = [f"{__name__}.{name}" for name in ("not_run", "risk_order", "deadline", "resuming")]
