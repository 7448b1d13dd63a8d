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
    // Wait for the commit, because leaving the page would abort it.
    const transaction = database.transaction("keys", "readwrite");
    const request = work(transaction.objectStore("keys"));
    return await new Promise((resolve, reject) => {
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
    });
  } finally {
    database.close();
  }
}

const forget = () => inStore((keys) => keys.clear());

const decoded = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

const encoded = (buffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

const loginForm = document.getElementById("login");
const loginUrl = () => `/login?to=${encodeURIComponent(location.pathname + location.search)}`;

const post = (path, fields) => request(path, new URLSearchParams(fields));

async function request(path, body, headers) {
  try {
    return await (await fetch(path, { method: "POST", body, headers })).json();
  } catch {
    throw new Error("The console did not respond. Reload the page to see the current state.");
  }
}

// Accept the PEM with or without its header and line breaks, which password managers may drop.
async function enteredKey() {
  const [file] = document.getElementById("key").files;
  const text = file ? await file.slice(0, 16384).text() : document.getElementById("key-text").value;
  const found = /MC4CAQAwBQYDK2VwBCIEI[A-Za-z0-9+/]{43}/.exec(text.replace(/\s/g, ""));
  if (!found) throw new Error("No operator key was found. Choose your key file (NAME.pem) or paste its text.");
  return decoded(found[0]);
}

// See login_link.py.
async function linkedKey(fragment) {
  const [link, encrypted] = fragment.split(".");
  const result = await post("/login/pad", { link });
  if (!result.pad) throw new Error(result.say);
  const pad = decoded(result.pad);
  return decoded(encrypted).map((byte, index) => byte ^ pad[index]);
}

async function send(form, key) {
  const fields = new FormData(form);
  if (key) fields.set("signature", encoded(await crypto.subtle.sign("Ed25519", key, decoded(form.dataset.sign))));
  const result = await post(form.getAttribute("action"), fields);
  if (result.challenge) {
    form.dataset.sign = result.sign;
    form.elements.namedItem("challenge").value = result.challenge;
  }
  return result;
}

async function logIn(keyBytes) {
  await staleKeyDeleted;
  if (!globalThis.crypto?.subtle) throw new Error("To sign, open the console over HTTPS or on localhost.");
  const key = await crypto.subtle.importKey("pkcs8", await keyBytes(), "Ed25519", false, ["sign"]).catch(() => {
    throw new Error("Cannot load the key. Update this browser: it must support Ed25519.");
  });
  let result = await send(loginForm, key);
  if (result.error === "challenge_over") result = await send(loginForm, key);
  if (!result.go) throw new Error(result.say);
  if (!(await secondsLeft())) {
    throw new Error("The browser did not keep the session. Allow cookies for this site.");
  }
  await inStore((keys) => keys.put(key, "operator"));
  location.replace(result.go);
}

async function act(form) {
  const key = form.dataset.sign && (await inStore((keys) => keys.get("operator")));
  if (form.dataset.sign && !key) return location.assign(loginUrl());
  const logsOut = "ends" in form.dataset;
  if (logsOut) await forget();
  const result = await send(form, key);
  if (!result.go) throw new Error(result.say);
  location.assign(result.go === "/login" && !logsOut ? loginUrl() : result.go);
}

// See _pictures.py.
async function upload(form) {
  const key = await inStore((keys) => keys.get("operator"));
  if (!key) return location.assign(loginUrl());
  const [file] = form.elements.namedItem("picture").files;
  if (file.size > Number(form.dataset.bytesMax)) throw new Error("The file is too large. Use a smaller one.");
  const content = await file.arrayBuffer();
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", content));
  const sha256 = Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const headers = { "X-CSRF": form.elements.namedItem("csrf").value };
  let result = await request(`/pictures?${new URLSearchParams({ name: file.name, sha256 })}`, "", headers);
  if (result.sign) {
    headers["X-Signature"] = encoded(await crypto.subtle.sign("Ed25519", key, decoded(result.sign)));
    result = await request("/uploads", content, headers);
  }
  if (!result.go) throw new Error(result.say);
  location.assign(result.go === "/login" ? loginUrl() : result.go);
}

async function submit(form, work) {
  const button = form.querySelector("button:not([type=button])");
  const refused = form.querySelector(".refused");
  button.disabled = true;
  if (refused) refused.hidden = true;
  try {
    await work();
  } catch (error) {
    button.disabled = false;
    if (!refused) return;
    refused.textContent = error.message;
    refused.hidden = false;
    refused.scrollIntoView({ block: "nearest" });
  }
}

document.addEventListener("submit", (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  event.preventDefault();
  submit(form, () => (form === loginForm ? logIn(enteredKey) : form.id === "upload" ? upload(form) : act(form)));
});

// A page that the Back button restores still has its disabled button and its old state.
addEventListener("pageshow", (event) => event.persisted && location.reload());

const secondsLeft = async () => (await (await fetch("/session")).json()).left_s;

// Delete the key when the session ends. Ask twice: another tab may be replacing the session cookie right now.
let sessionTimer;
async function checkSession(confirmed = false) {
  const left = await secondsLeft().catch(() => 10);
  clearTimeout(sessionTimer);
  if (left > 0 || !confirmed) {
    sessionTimer = setTimeout(checkSession, left * 1000 + 1000, left <= 0);
  } else {
    await forget();
    location.assign(loginUrl());
  }
}

const { left } = document.body.dataset;
if (left) sessionTimer = setTimeout(checkSession, left * 1000 + 1000);

// On the login page, delete any stale key. logIn() waits for this before it stores a new one.
const staleKeyDeleted = left ? null : secondsLeft().then((seconds) => seconds > 0 || forget()).catch(() => {});

function followLoginLink() {
  const fragment = location.hash.slice(1);
  if (!loginForm || !/^[\w-]+\.[\w-]{64}$/.test(fragment)) return;
  history.replaceState(null, "", location.pathname + location.search);
  submit(loginForm, () => logIn(() => linkedKey(fragment)));
}
addEventListener("hashchange", followLoginLink);
followLoginLink();
