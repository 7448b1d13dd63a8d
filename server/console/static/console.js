"use strict";
// Signs operator actions. The key is kept in IndexedDB as a non-extractable CryptoKey until the session ends.

const resultOf = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

async function inStore(work) {
  const opening = indexedDB.open("remit", 1);
  opening.onupgradeneeded = () => opening.result.createObjectStore("keys");
  const database = await resultOf(opening);
  try {
    return await resultOf(work(database.transaction("keys", "readwrite").objectStore("keys")));
  } finally {
    database.close();
  }
}

const forget = () => inStore((keys) => keys.clear());

const decoded = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

const encoded = (buffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

async function keyIn(file) {
  const pem = /-----BEGIN PRIVATE KEY-----([\sA-Za-z0-9+/=]+)-----END PRIVATE KEY-----/.exec(await file.text());
  if (!pem) throw new Error("This file contains no private key. Choose your operator key file (NAME.pem).");
  try {
    return await crypto.subtle.importKey("pkcs8", decoded(pem[1].replace(/\s/g, "")), "Ed25519", false, ["sign"]);
  } catch {
    throw new Error("Cannot load the key. Use an operator key file and a browser that supports Ed25519.");
  }
}

async function send(form) {
  await staleKeyDeleted;
  if (!globalThis.crypto?.subtle) throw new Error("To sign, open the console over HTTPS or on localhost.");
  const fields = new URLSearchParams(new FormData(form));
  const chosen = form.querySelector("input[type=file]");
  if (form.dataset.sign) {
    const key = chosen ? await keyIn(chosen.files[0]) : await inStore((keys) => keys.get("operator"));
    if (!key) throw new Error("This browser no longer has your key. Log out and log in again.");
    fields.set("signature", encoded(await crypto.subtle.sign("Ed25519", key, decoded(form.dataset.sign))));
    if (chosen) await inStore((keys) => keys.put(key, "operator"));
  }
  const response = await fetch(form.getAttribute("action"), { method: "POST", body: fields });
  const result = await response.json();
  if ("ends" in form.dataset || (chosen && !result.go)) await forget();
  if (result.challenge) {
    form.dataset.sign = result.sign;
    form.elements.namedItem("challenge").value = result.challenge;
  }
  if (!result.go) throw new Error(result.say);
  location.assign(result.go);
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  event.preventDefault();
  const button = form.querySelector("button:not([type=button])");
  const refused = form.querySelector(".refused");
  button.disabled = true;
  if (refused) refused.hidden = true;
  try {
    await send(form);
  } catch (error) {
    button.disabled = false;
    if (!refused) return;
    refused.textContent = error.message;
    refused.hidden = false;
  }
});

const secondsLeft = async () => (await (await fetch("/session")).json()).left_s;

// Delete the key when the session expires. Ask the server first: another tab may have extended the session.
async function checkSession() {
  const left = await secondsLeft();
  if (left > 0) return setTimeout(checkSession, left * 1000 + 1000);
  await forget();
  return location.assign("/login");
}

const { left, again } = document.body.dataset;
if (left) setTimeout(checkSession, left * 1000 + 1000);

// On the login page, delete any stale key. send() waits for this before it stores a new one.
const staleKeyDeleted = left ? null : secondsLeft().then((seconds) => seconds > 0 || forget()).catch(() => {});

// Mark automatic refreshes with ?again, so that they do not extend the session.
if (again) {
  if (location.search === "?again") history.replaceState(null, "", location.pathname);
  setTimeout(() => {
    history.replaceState(null, "", "?again");
    location.reload();
  }, again * 1000);
}
