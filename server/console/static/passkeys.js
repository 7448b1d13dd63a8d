"use strict";
// Creates passkeys and signs with them. capabilities/_passkeys.py describes the formats. Loaded after console.js.

const BATCH_MAX = 50;
const CONFIRMATION_POLL_MS = 2000;
const utf8 = (text) => new TextEncoder().encode(text);
const hashOf = (bytes) => crypto.subtle.digest("SHA-256", bytes);
const concatenated = (parts) => Uint8Array.from(parts.flatMap((part) => [...new Uint8Array(part)]));
const descriptors = (ids) => ids.split(" ").filter(Boolean).map((id) => ({ type: "public-key", id: decoded(id) }));

const PASSKEY_ERRORS = {
  NotAllowedError: "The passkey request was cancelled or timed out, or this device has no usable passkey. Try again. " +
    "If you have lost your passkey, the login page says what to do.",
  InvalidStateError: "This device already has your passkey.",
  SecurityError: "Passkeys need the console's host name and a valid certificate. They do not work at an IP address.",
};

async function askAuthenticator(method, publicKey) {
  if (!globalThis.PublicKeyCredential) {
    throw new Error("This browser does not support passkeys. If you are in a mail or chat app, open the link in your browser.");
  }
  try {
    return await navigator.credentials[method]({ publicKey });
  } catch (error) {
    throw new Error(PASSKEY_ERRORS[error.name] ?? `The passkey could not be used: ${error.message}`);
  }
}

// Return one signature that covers all the messages. Without an ID, the user chooses the passkey.
async function signWithPasskey(messages, id = "") {
  if (messages.length > BATCH_MAX) throw new Error(`Select at most ${BATCH_MAX} items.`);
  const hashes = concatenated(await Promise.all(messages.map(hashOf)));
  const isBatch = messages.length > 1;
  const { rawId, response } = await askAuthenticator("get", {
    challenge: isBatch ? await hashOf(concatenated([utf8("remit-batch-v1\0"), hashes])) : hashes,
    allowCredentials: descriptors(id),
    userVerification: "required",
  });
  const parts = [rawId, response.authenticatorData, response.clientDataJSON, response.signature];
  if (isBatch) parts.push(hashes);
  return `passkey.${parts.map(encoded).join(".")}`;
}

async function createPasskey(challenge, { operator, existing }) {
  const { id, type, response } = await askAuthenticator("create", {
    challenge: utf8(challenge),
    rp: { name: "Remit" },
    // A repeated user ID would overwrite the passkey of another installation on the same host.
    user: { id: crypto.getRandomValues(new Uint8Array(16)), name: operator, displayName: operator },
    pubKeyCredParams: [-7, -8, -257].map((alg) => ({ type: "public-key", alg })),
    authenticatorSelection: { residentKey: "required", requireResidentKey: true, userVerification: "required" },
    excludeCredentials: descriptors(existing),
  });
  const [clientDataJSON, attestationObject] = [response.clientDataJSON, response.attestationObject].map(encoded);
  return JSON.stringify({ id, rawId: id, type, response: { clientDataJSON, attestationObject } });
}

formHandlers.set("passkey-login", async () => {
  const go = await startSession(async (messages) => [await signWithPasskey(messages)]);
  await forget();
  location.replace(go);
});

formHandlers.set("enroll", async (form) => {
  const sign = await sessionSigner();
  if (!sign) return location.assign(loginUrl());
  const csrf = form.elements.namedItem("csrf").value;
  const registration = await createPasskey(csrf, form.dataset);
  const [signature] = await sign([concatenated([decoded(form.dataset.domain), utf8(registration)])]);
  const result = await post("/passkeys", { csrf, registration, signature });
  if (!result.go) throw new Error(result.say);
  location.assign(result.go);
});

// `remit join` passes the sign-in that follows the invitation. Any other destination is ignored.
function signInAfterInvitation() {
  const path = new URLSearchParams(location.search).get("to");
  return path?.startsWith("/authorize?") ? path : null;
}

async function continueWhenConfirmed(invitation, path) {
  const { waiting } = await post("/join", { invitation, wait: "yes" }).catch(() => ({}));
  if (waiting === false) location.assign(path);
  else setTimeout(continueWhenConfirmed, CONFIRMATION_POLL_MS, invitation, path);
}

// See server/operations/people/invitations.py.
async function openInvitation(form) {
  const secret = utf8(location.hash.slice(1));
  if (!secret.length) return showCode(form, history.state?.code);
  const invitation = encoded(await hashOf(secret));
  const invited = await post("/join", { invitation });
  document.getElementById("resume").hidden = invited.error !== "invitation_expired";
  if (!invited.operator) throw new Error(invited.say);
  formHandlers.set("join", async () => {
    const registration = await createPasskey(invitation, invited);
    const key = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    const proof = encoded(await crypto.subtle.sign("HMAC", key, utf8(registration)));
    const { code, say } = await post("/join", { invitation, registration, proof });
    if (!code) throw new Error(say);
    // A phone may reload the page while its user is in another app.
    history.replaceState({ code, invitation }, "", `/join${location.search}`);
    showCode(form, code);
  });
  document.getElementById("invited-name").textContent = invited.operator;
  document.getElementById("invited").hidden = false;
  form.querySelector("button").disabled = false;
}

function showCode(form, code) {
  if (!code) throw new Error("This link is incomplete. Open the whole link, including the part after #.");
  document.getElementById("code").textContent = code;
  form.hidden = true;
  const joined = document.getElementById("joined");
  joined.hidden = false;
  joined.focus();
  const next = signInAfterInvitation();
  document.getElementById("waiting").hidden = !next;
  if (next) continueWhenConfirmed(history.state.invitation, next);
}

const joinForm = document.getElementById("join");
if (joinForm) {
  for (const link of document.querySelectorAll('a[href="/login"]')) link.href = signInAfterInvitation() ?? "/login";
  submit(joinForm, () => openInvitation(joinForm));
  addEventListener("hashchange", () => location.hash === "#main" || location.reload());
}
