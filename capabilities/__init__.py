"""Capability tokens: their keys, issuing, verification, scope and revocation.

This package holds only values and cryptography. It has no database and reads no environment. Callers supply the time
(whole epoch seconds) and new IDs, and the only files it reads are key files.

* `keyfile`, `keys`, `jwks`, `jws`, `token`: from a key file to a verified `Capability`.
* `resources`, `details`, `scope`, `narrowing`: what a token permits.
* `issuer`, `assertion`: from a decision to a signed token.
* `revocation`, `credential`: revoking authority and detecting leaked tokens.
"""
