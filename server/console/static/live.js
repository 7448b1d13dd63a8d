"use strict";
// Refreshes the elements marked data-live. A page where the operator decides something has none of them: it shows the
// #outdated notice when its data-version changes.

const REFRESH_MS = 3000;
const regions = () => [...document.querySelectorAll("[data-live]")];
const served = new Map(regions().map((region) => [region.id, region.outerHTML]));
const outdated = document.getElementById("outdated");

// XMLHttpRequest parses HTML without a Trusted Types sink. ?again keeps the request from extending the session.
const currentPage = () =>
  new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", `${location.pathname}${location.search}${location.search ? "&" : "?"}again`);
    request.responseType = "document";
    request.timeout = 30000;
    request.onloadend = () => resolve(request.status === 200 ? request.response : null);
    request.send();
  });

const isInUse = (region) =>
  region.querySelector("[data-edited], form:focus-within, :active") ||
  (!getSelection().isCollapsed && getSelection().containsNode(region, true));

function update(region, fresh) {
  if (!fresh || served.get(region.id) === fresh.outerHTML || isInUse(region)) return;
  served.set(region.id, fresh.outerHTML);
  const open = [...region.querySelectorAll("details[open]")].map((details) => details.id);
  const identity = (control) => control.getAttribute("href") ?? control.parentElement.id;
  const focused = region.contains(document.activeElement) ? identity(document.activeElement) : null;
  for (const details of fresh.querySelectorAll("details[id]")) details.open = open.includes(details.id);
  region.replaceWith(fresh);
  [...fresh.querySelectorAll("a, summary")].find((control) => identity(control) === focused)?.focus({ preventScroll: true });
}

async function refresh() {
  const page = await currentPage();
  document.getElementById("offline").hidden = Boolean(page);
  if (!page) return;
  if (page.getElementById("login")) return checkSession();
  if (outdated) outdated.hidden = page.getElementById("outdated")?.dataset.version === outdated.dataset.version;
  else document.title = page.title;
  for (const region of regions()) update(region, page.getElementById(region.id));
}

async function keepRefreshing() {
  const began = performance.now();
  if (!outdated && !regions().length) return;
  if (!document.hidden) await refresh();
  // A slow console is asked less often.
  setTimeout(keepRefreshing, REFRESH_MS + Math.min(4 * (performance.now() - began), 15000));
}

document.addEventListener("input", (event) => event.target.toggleAttribute("data-edited", event.target.value !== ""));
setTimeout(keepRefreshing, REFRESH_MS);
