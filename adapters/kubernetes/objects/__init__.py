"""Kubernetes objects as data: their kinds, fields, owners of fields and secrets."""
