"use strict";
// Has an article's draft read again when its page's tab is shown again. What this page would sign never changes: a
// changed draft disables its buttons, and someone who went to edit it from here gets the new page.

let hasGoneToEdit = false;
let mayHaveSaved = false;
let draftCheck = null;

// The page of an approved article has no version. It leads to the new request too.
const approvalPath = location.pathname.replace(/^\/commands\//, "/approvals/");
const versionOf = (page) => page?.getElementById("outdated")?.dataset.version;
const ownVersion = versionOf(document);

// Return whether this page still shows the current request.
async function readDraft() {
  const choices = document.querySelector(".decide .choices");
  choices?.setAttribute("aria-busy", "true");
  const { status, response } = await loadPage(`${approvalPath}?again&check_draft`);
  choices?.removeAttribute("aria-busy");
  const doubt = document.getElementById("draft-unchecked");
  if (doubt) doubt.hidden = status === 200 && !response.getElementById("draft-unchecked");
  if (status !== 200 || versionOf(response) === ownVersion) return true;
  if (!showCorrections(response) && ownVersion) checkVersion(response);
  return false;
}

function showCorrections(page) {
  const isReplaced = Boolean(versionOf(page)) && versionOf(page) !== ownVersion;
  const isTyping = Boolean(document.querySelector("textarea[data-edited]"));
  if (!hasGoneToEdit || !isReplaced || isTyping) return false;
  history.scrollRestoration = "manual"; // the corrections are at the top
  history.replaceState(null, "", approvalPath);
  location.reload();
  return true;
}

function checkDraft() {
  draftCheck ??= readDraft().finally(() => (draftCheck = null));
  return draftCheck;
}

function checkOnReturn() {
  if (document.hidden) return;
  mayHaveSaved = false;
  checkDraft();
}

for (const type of ["click", "auxclick", "contextmenu"]) {
  document.addEventListener(type, ({ target }) => {
    if (!target.closest?.(".edit-draft")) return;
    hasGoneToEdit = true;
    mayHaveSaved = true;
  });
}
document.addEventListener("visibilitychange", checkOnReturn);
// Two windows side by side are both visible.
addEventListener("focus", () => hasGoneToEdit && checkOnReturn());
// A tab that stays visible gets neither event in some browsers.
document.addEventListener("refreshed", () => (mayHaveSaved ? checkDraft() : showCorrections(latestPage)));

// An approval waits for the check, so that nobody signs a text that they have just corrected.
document.addEventListener(
  "submit",
  async (event) => {
    const form = event.target;
    if (!form.closest(".decide") || !(draftCheck || mayHaveSaved)) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    mayHaveSaved = false;
    if (await checkDraft()) form.requestSubmit();
  },
  true,
);
