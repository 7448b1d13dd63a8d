"""The arguments of `propose_publish` for edits, pictures and withdrawals."""
