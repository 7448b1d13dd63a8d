"use strict";
// Logs in and signs operator actions, with a passkey (passkeys.js) or a key file.
// A key file's key is kept in IndexedDB as a non-extractable CryptoKey until the session ends.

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

// A signer takes a list of messages and returns a signature for each.
const keySigner = (key) => (messages) =>
  Promise.all(messages.map(async (message) => encoded(await crypto.subtle.sign("Ed25519", key, message))));

// Return the signer for the credential that this session logged in with, or nothing if the key is gone.
async function sessionSigner() {
  const { passkey } = document.body.dataset;
  if (passkey) return async (messages) => Array(messages.length).fill(await signWithPasskey(messages, passkey));
  const key = await inStore((keys) => keys.get("operator"));
  return key && keySigner(key);
}

// A form signs its own data-sign or, with data-signs-batch, the data-message of each checked or hidden input.
function itemsToSign(form) {
  if (form.dataset.sign) return [{ message: form.dataset.sign, signatureName: "signature" }];
  if (!("signsBatch" in form.dataset)) return [];
  const chosen = [...form.elements].filter((input) => input.dataset.message && (input.checked || input.type === "hidden"));
  if (!chosen.length) throw new Error("Select at least one item.");
  return chosen.map((input) => input.dataset);
}

async function send(form, sign, extra = {}) {
  const fields = new URLSearchParams([...new FormData(form), ...Object.entries(extra)]);
  const items = itemsToSign(form);
  const signatures = items.length ? await sign(items.map((item) => decoded(item.message))) : [];
  items.forEach((item, index) => fields.set(item.signatureName, signatures[index]));
  const result = await post(form.getAttribute("action"), fields);
  if (result.challenge) {
    form.dataset.sign = result.sign;
    form.elements.namedItem("challenge").value = result.challenge;
  }
  return result;
}

async function logIn(keyBytes, extra) {
  await staleKeyDeleted;
  if (!globalThis.crypto?.subtle) throw new Error("To sign, open the console over HTTPS or on localhost.");
  const key = await crypto.subtle.importKey("pkcs8", await keyBytes(), "Ed25519", false, ["sign"]).catch(() => {
    throw new Error("Cannot load the key. Update this browser: it must support Ed25519.");
  });
  const go = await startSession(keySigner(key), extra);
  await inStore((keys) => keys.put(key, "operator"));
  location.replace(extra?.by_link ? pageAfterLink(go) : go);
}

// A login link opens a page of its own, so the browser remembers which page asked for the login.
const WANTED_MAX_MS = 12 * 3600 * 1000;
const wantedPage = loginForm?.elements.namedItem("to").value;
if (wantedPage && wantedPage !== "/") localStorage.setItem("wanted", JSON.stringify({ path: wantedPage, at: Date.now() }));

function pageAfterLink(go) {
  if (wantedPage !== "/") return go;
  const wanted = JSON.parse(localStorage.getItem("wanted"));
  if (wanted && Date.now() - wanted.at < WANTED_MAX_MS) return wanted.path;
  return localStorage.getItem("passkey-declined") ? "/" : go;
}
document.getElementById("no-passkey")?.addEventListener("click", () => localStorage.setItem("passkey-declined", "yes"));

// Log in and return the path to open.
async function startSession(sign, extra) {
  let result = await send(loginForm, sign, extra);
  if (result.error === "challenge_over") result = await send(loginForm, sign, extra);
  if (!result.go) throw new Error(result.say);
  if (!(await secondsLeft())) {
    throw new Error("The browser did not keep the session. Allow cookies for this site.");
  }
  return result.go;
}

// XMLHttpRequest parses HTML without a Trusted Types sink. The result is the finished request.
const loadPage = (url) =>
  new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", url);
    request.responseType = "document";
    request.timeout = 30000;
    request.onloadend = () => resolve(request);
    request.send();
  });

// A form with data-sign-at-once already shows all that is signed, so its confirmation page is signed without opening it.
// A confirmation page with data-must-read has a warning that the form lacked, and is opened.
async function confirmAtOnce(path, sign) {
  const confirmation = (await loadPage(path)).response?.querySelector(".sign:not([data-must-read]) form");
  return confirmation && sign ? send(confirmation, sign) : { go: path };
}

async function act(form, extra) {
  const sign = await sessionSigner();
  if (itemsToSign(form).length && !sign) return location.assign(loginUrl());
  const logsOut = "ends" in form.dataset;
  if (logsOut) await forget();
  let result = await send(form, sign, extra);
  if (result.go && "signAtOnce" in form.dataset) result = await confirmAtOnce(result.go, sign);
  if (!result.go) throw new Error(result.say);
  location.assign(result.go === "/login" && !logsOut ? loginUrl() : result.go);
}

// See signed_uploads.py.
async function upload(form) {
  const sign = await sessionSigner();
  if (!sign) return location.assign(loginUrl());
  const [file] = form.querySelector("[type=file]").files;
  if (form.querySelector("[type=file]").files.length > 1) throw new Error("Choose one file at a time.");
  if (file.size > Number(form.dataset.bytesMax)) throw new Error("The file is too large. Use a smaller one.");
  const content = await file.arrayBuffer();
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", content));
  const sha256 = Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const headers = { "X-CSRF": form.elements.namedItem("csrf").value };
  const query = new URLSearchParams({ name: file.name, sha256 });
  if (form.elements.namedItem("to")) query.set("to", form.elements.namedItem("to").value);
  let result = await request(`${form.getAttribute("action")}?${query}`, "", headers);
  if (result.sign) {
    headers["X-Signature"] = (await sign([decoded(result.sign)]))[0];
    result = await request(`${form.dataset.content}?${query}`, content, headers);
  }
  if (!result.go) throw new Error(result.say);
  location.assign(result.go === "/login" ? loginUrl() : result.go);
}

// A file can be dropped anywhere on a page that uploads one.
for (const type of ["dragover", "drop"]) {
  document.addEventListener(type, (event) => {
    const input = document.querySelector("#upload [type=file]");
    if (!input || !event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    if (type === "drop") input.files = event.dataTransfer.files;
  });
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
    refused.closest("details")?.setAttribute("open", "");
    refused.scrollIntoView({ block: "nearest" });
  }
}

// Handlers by form ID. Other forms use act().
const formHandlers = new Map([["login", () => logIn(enteredKey)], ["upload", upload]]);

// The second half of a double click can land on the next page, whose button is in the same place. So a page that has
// just opened signs nothing.
const DOUBLE_CLICK_MS = 500;
const pageState = document.documentElement.dataset;
document.addEventListener("DOMContentLoaded", () => setTimeout(() => delete pageState.justOpened, DOUBLE_CLICK_MS));

document.addEventListener("submit", (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  event.preventDefault();
  if ("justOpened" in pageState && form.matches("[data-sign], [data-signs-batch], [data-sign-at-once]")) return;
  submit(form, () => (formHandlers.get(form.id) ?? act)(form));
});

// The decision bar's sheets close like a menu.
const closeSheets = (target) => {
  for (const choice of document.querySelectorAll(".choice[open]")) choice.open = choice.contains(target);
};
document.addEventListener("click", (event) => closeSheets(event.target));
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  document.querySelector(".choice[open] summary")?.focus();
  closeSheets(null);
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
if (left) localStorage.removeItem("wanted");
if (left) sessionTimer = setTimeout(checkSession, left * 1000 + 1000);

// On the login page, delete any stale key. logIn() waits for this before it stores a new one.
const staleKeyDeleted = left ? null : secondsLeft().then((seconds) => seconds > 0 || forget()).catch(() => {});

function followLoginLink() {
  const fragment = location.hash.slice(1);
  if (!loginForm || !/^[\w-]+\.[\w-]{64}$/.test(fragment)) return;
  history.replaceState(null, "", location.pathname + location.search);
  submit(loginForm, () => logIn(() => linkedKey(fragment), { by_link: "yes" }));
}
addEventListener("hashchange", followLoginLink);
followLoginLink();
