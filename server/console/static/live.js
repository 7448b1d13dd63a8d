"use strict";
// Refreshes the elements marked data-live. What the operator signs on a proposal or review is never among them: such a
// page shows a colleague's #decision, or the #outdated notice when its data-version changes.

const REFRESH_MS = 3000;
const regions = () => [...document.querySelectorAll("[data-live]")];
const served = new Map(regions().map((region) => [region.id, region.outerHTML]));
const outdated = document.getElementById("outdated");
let latestPage = null;

// ?again keeps the request from extending the session. The inbox sends no content while its digest is the same.
async function currentPage() {
  const query = new URLSearchParams(location.search);
  const { digest } = (latestPage ?? document).body.dataset;
  if (digest) query.set("digest", digest);
  query.set("again", "");
  const { status, response } = await loadPage(`${location.pathname}?${query}`);
  if (status === 200) latestPage = response;
  return status === 200 || status === 204 ? (latestPage ?? document) : null;
}

const isInUse = (region) =>
  region.querySelector("[data-edited], form:focus-within, :active, [type=checkbox]:checked, .peek[open], .choice[open], #controls > [open]") ||
  (!getSelection().isCollapsed && getSelection().containsNode(region, true));

function update(region, fresh, force = false) {
  if (!fresh || served.get(region.id) === fresh.outerHTML || (isInUse(region) && !force)) return;
  served.set(region.id, fresh.outerHTML);
  const wasOpen = new Map([...region.querySelectorAll("details[id]")].map((details) => [details.id, details.open]));
  const identity = (control) => control.getAttribute("href") ?? control.parentElement.id;
  const focused = region.contains(document.activeElement) ? identity(document.activeElement) : null;
  for (const details of fresh.querySelectorAll("details[id]")) details.open = wasOpen.get(details.id) ?? details.open;
  region.replaceWith(fresh);
  [...fresh.querySelectorAll("a, summary")].find((control) => identity(control) === focused)?.focus({ preventScroll: true });
}

// Once the request is decided or replaced, its buttons stop working, and no news of another request is mixed in.
function checkVersion(page) {
  const isSame = page.getElementById("outdated")?.dataset.version === outdated.dataset.version;
  const decision = document.getElementById("decision");
  if (decision) update(decision, page.getElementById("decision"), true);
  outdated.hidden = isSame || Boolean(document.querySelector("#decision p"));
  for (const controls of document.querySelectorAll(".decide .choices, .ruling, #assignment")) controls.inert = !isSame;
  return isSame;
}

// The server has no comparison while it repeats one or replaces the preview. That must not bring Approve back.
const hasOutdatedPreview = (page) => Boolean(page.querySelector("#new-preview > *"));
const lacksComparison = (page) => hasOutdatedPreview(document) && !hasOutdatedPreview(page);

async function refresh() {
  const page = await currentPage();
  document.getElementById("offline").hidden = Boolean(page);
  if (!page || page === document) return;
  if (page.getElementById("login")) return checkSession();
  if (!outdated) document.title = page.title;
  const isSameRequest = !outdated || checkVersion(page);
  if (isSameRequest && !lacksComparison(page)) {
    for (const region of regions()) update(region, page.getElementById(region.id));
  }
  document.getElementById("count").textContent = page.getElementById("count").textContent;
  document.dispatchEvent(new Event("refreshed"));
}

async function keepRefreshing() {
  const began = performance.now();
  if (!outdated && !regions().length) return;
  if (!document.hidden && !("busy" in document.body.dataset)) await refresh();
  // A slow console is asked less often.
  setTimeout(keepRefreshing, REFRESH_MS + Math.min(4 * (performance.now() - began), 15000));
}

document.addEventListener("input", ({ target }) => target.toggleAttribute("data-edited", target.type !== "checkbox" && target.value !== ""));
setTimeout(keepRefreshing, REFRESH_MS);
