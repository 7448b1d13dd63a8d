"""A software authenticator that can also produce invalid assertions, and a worker that trusts remit.toml."""

import contextlib
import hashlib
import hmac
import json
import os
from unittest import mock
from urllib.parse import urlsplit

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from webauthn.helpers import encode_cbor

from capabilities.base64url import decode, encode
from server.configuration.loader import load_config
from server.permissions.operators import ConfiguredOperators, approvers_of
from tests.server.console.visitor import ADDRESS, Visitor

PRESENT, VERIFIED, ATTESTED = 0x01, 0x04, 0x40


def sha256(data):
    return hashlib.sha256(data).digest()


class Device(Visitor):
    """A browser with one passkey."""

    def __init__(self, app, algorithm="ES256", address=ADDRESS):
        super().__init__(app, address)
        self.id, self.origin = os.urandom(16), address
        if algorithm == "ES256":
            self.private, self.scheme = ec.generate_private_key(ec.SECP256R1()), [ec.ECDSA(hashes.SHA256())]
            point = self.private.public_key().public_numbers()
            self.cose = {1: 2, 3: -7, -1: 1, -2: point.x.to_bytes(32), -3: point.y.to_bytes(32)}
        elif algorithm == "RS256":
            self.private, self.scheme = rsa.generate_private_key(65537, 2048), [padding.PKCS1v15(), hashes.SHA256()]
            self.cose = {1: 3, 3: -257, -1: self.private.public_key().public_numbers().n.to_bytes(256), -2: b"\1\0\1"}
        else:
            self.private, self.scheme = ed25519.Ed25519PrivateKey.generate(), []
            self.cose = {1: 1, 3: -8, -1: 6, -2: self.private.public_key().public_bytes_raw()}

    def _data(self, challenge, flags, rp_id=None, **client):
        client = json.dumps({"type": "webauthn.get", "challenge": encode(challenge), "origin": self.origin} | client)
        return sha256((rp_id or urlsplit(self.origin).hostname).encode()) + bytes([flags, 0, 0, 0, 7]), client.encode()

    def registration(self, challenge, flags=PRESENT | VERIFIED):
        data, client = self._data(challenge.encode(), flags | ATTESTED, type="webauthn.create")
        data += bytes(16) + len(self.id).to_bytes(2) + self.id + encode_cbor(self.cose)
        attestation = encode_cbor({"fmt": "none", "attStmt": {}, "authData": data})
        response = {"clientDataJSON": encode(client), "attestationObject": encode(attestation)}
        return json.dumps({"id": encode(self.id), "rawId": encode(self.id), "type": "public-key", "response": response})

    def sign(self, *messages, flags=PRESENT | VERIFIED, **changed):
        digests = b"".join(map(sha256, messages))
        batch = [digests] if len(messages) > 1 else []
        data, client = self._data(sha256(b"remit-batch-v1\0" + digests) if batch else digests, flags, **changed)
        signature = self.private.sign(data + sha256(client), *self.scheme)
        return ".".join(["passkey", *map(encode, [self.id, data, client, signature, *batch])])

    def signature(self, message):
        return {"signature": self.sign(decode(message))} if message else {}

    async def joins(self, link, secret=None, **changed):
        """Use an invitation. With another `secret`, act as someone who knows only its ID."""
        fragment = urlsplit(link).fragment.encode()
        invitation = encode(sha256(fragment))
        registration = self.registration(invitation, **changed)
        proof = encode(hmac.digest(secret or fragment, registration.encode(), "sha256"))
        result = await self.post("/join", {"invitation": invitation, "registration": registration, "proof": proof})
        self.code = result.json().get("code")
        return result.json()

    async def approves(self, command_id, **fields):
        path = f"/approvals/{command_id}"
        return (await self.submit(await self.get(path), path, **fields)).json()


@contextlib.asynccontextmanager
async def configured_worker(world, office):
    """Start a worker that reads its approvers from remit.toml, as a real one does."""
    approvers = ConfiguredOperators(load_config(office.home), approvers_of)
    with mock.patch("tests.system.integration.world.Known", return_value=approvers):
        async with world.another() as process:
            yield process
