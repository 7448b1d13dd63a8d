"""Runs the long-lived processes: gateway, worker, issuer and console."""
