"use strict";
// Approves the inbox's selection one proposal at a time. See _approvals/selected.py. Loaded after queue.js.

const STEP_MAX_MS = 30000;
const RETRY_AFTER_MS = [500, 1000, 2000];
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// The server responds to a repeated step as it did to the first, so a lost response costs only a retry.
// `wasLost` says that some request may have approved the proposal without saying so.
async function sendStep(path, fields) {
  let wasLost = false;
  for (const delay of [0, ...RETRY_AFTER_MS]) {
    await pause(delay);
    const result = await Promise.race([post(path, fields), pause(STEP_MAX_MS)]).catch(() => null);
    if (result && result.error !== "unavailable") return { ...result, wasLost };
    wasLost = true;
  }
  return { say: "The console did not respond.", wasLost };
}

function showProgress(done, total, text) {
  byId("selection-progress").hidden = false;
  Object.assign(byId("selection-progress").querySelector("progress"), { max: total, value: done });
  byId("selection-count").textContent = text;
}

function markRow(row, label, tone) {
  row.querySelector(".line > .outcome")?.remove();
  row.querySelector(".line").append(Object.assign(document.createElement("span"), { className: `outcome state ${tone}`, textContent: label }));
}

// Without its ID, the row is no longer one that can be selected.
function markApproved(row) {
  markRow(row, "approved", "good");
  Object.assign(boxOf(row), { checked: false, disabled: true });
  delete row.dataset.id;
}

function setBusy(isBusy) {
  document.body.toggleAttribute("data-busy", isBusy);
  for (const part of document.querySelectorAll(".proposals, .decide .choices")) part.inert = isBusy;
  byId("selection-progress").hidden = !isBusy;
}

function describeStop(result, row, approved, total) {
  const cause = result.go === "/login" ? "Your session has ended." : result.say;
  const sentences = [cause, `Approved ${approved} of ${total}${approved ? ", as marked in the list" : ""}.`];
  if (result.wasLost) sentences.push(`It is not known whether “${row.dataset.title}” was approved.`);
  if (total - approved > Number(result.wasLost)) sentences.push("The others were not approved.");
  return [...sentences, "Reload the page to see the current state."].join(" ");
}

async function approveInTurn(path, csrf, rows) {
  // With this URL, the inbox reports the selection from the journal: after a reload, and after a new login.
  history.replaceState(null, "", `/queue?selection=${rows.map((row) => row.dataset.id).join(".")}`);
  let approved = 0;
  for (const [done, row] of rows.entries()) {
    showProgress(done, rows.length, `Approved ${approved} of ${rows.length}${done > approved ? `, skipped ${done - approved}` : ""}…`);
    const result = await sendStep(path, { csrf, command_id: row.dataset.id });
    if (result.error === "not_approved") throw new Error(result.say);
    if (result.approved === undefined) {
      if (result.wasLost) markRow(row, "not known", "doubt");
      throw new Error(describeStop(result, row, approved, rows.length));
    }
    if (result.approved) {
      approved += 1;
      markApproved(row);
    } else {
      markRow(row, "skipped", "ask");
    }
  }
}

formHandlers.set("selection", async (form) => {
  const sign = await sessionSigner();
  if (!sign) return location.assign(loginUrl());
  const rows = rowsOf(document).filter(isSelected);
  setBusy(true);
  showProgress(0, rows.length, `Checking ${rows.length === 1 ? "the proposal" : `${rows.length} proposals`}…`);
  try {
    const begun = await send(form, sign, { one_at_a_time: "yes" }).catch((error) => ({ say: `Nothing was approved. ${error.message}` }));
    if (!begun.go) throw new Error(begun.say);
    if (begun.go === "/login") return location.assign(loginUrl());
    await approveInTurn(begun.go, form.elements.namedItem("csrf").value, rows);
    location.replace("/queue");
  } catch (error) {
    setBusy(false);
    showSelection();
    throw error;
  }
});
