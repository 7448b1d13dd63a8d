"use strict";
// The inbox's selection. Rows with the same data-sequence are one agent's calls to one server, which may depend on each other.

const byId = (id) => document.getElementById(id);
const rowsOf = (root) => [...root.querySelectorAll("#proposals [data-id]")];
const boxOf = (row) => row.querySelector(".pick input");
const isSelected = (row) => boxOf(row).checked;
const signed = (row) => boxOf(row).dataset.message ?? row.dataset.id;
const isGone = (row) => row.classList.contains("gone");
// A row that was only changed still has a proposal in its place, on which later calls may depend.
const waitingRows = () => rowsOf(document).filter((row) => !row.classList.contains("decided"));
const seenIds = new Set(rowsOf(document).map((row) => row.dataset.id));

// "Select all" stops a sequence at the first call that needs its own page, was held or has changed, so that no later call overtakes it.
function planSelectAll() {
  const [included, stops] = [[], new Map()];
  for (const row of waitingRows()) {
    const sequence = row.dataset.sequence || row.dataset.id;
    const { message, held } = boxOf(row).dataset;
    if (!stops.has(sequence) && (!message || held !== undefined || isGone(row))) stops.set(sequence, row);
    if (!stops.has(sequence)) included.push(row);
  }
  return { included, stops: [...stops.values()] };
}

// Selecting a row shows its change, so that nothing is signed unseen.
function select(row, checked) {
  boxOf(row).checked = checked;
  row.querySelector(".peek").toggleAttribute("open", checked);
}

function selectionWarning(rows) {
  const own = rows.find((row) => isSelected(row) && !boxOf(row).dataset.message);
  if (own) return `“${own.dataset.title}” can be rejected here, but must be approved on its own page.`;
  const gone = rows.find((row) => isSelected(row) && isGone(row));
  if (gone) return `“${gone.dataset.title}” was decided or changed meanwhile. While it is selected, calls that follow it are skipped.`;
  const skipped = new Map();
  for (const row of waitingRows().filter((each) => each.dataset.sequence)) {
    const earlier = skipped.get(row.dataset.sequence);
    if (isSelected(row) && earlier) return `“${row.dataset.title}” would run before “${earlier.dataset.title}”, which was proposed first.`;
    if (!isSelected(row) && !earlier) skipped.set(row.dataset.sequence, row);
  }
  return "";
}

function showSelection(note = "") {
  if (!byId("selection")) return;
  const rows = rowsOf(document);
  const selected = rows.filter(isSelected);
  const count = selected.length ? ` ${selected.length}` : "";
  const { included } = planSelectAll();
  byId("select-all").checked = included.length > 0 && included.every(isSelected);
  byId("select-all").indeterminate = selected.length > 0 && !byId("select-all").checked;
  byId("approve-selection").textContent = `Approve${count}`;
  byId("approve-selection").disabled = !selected.length || selected.some((row) => !boxOf(row).dataset.message);
  byId("reject-choice").querySelector("summary").textContent = `Reject${count}`;
  byId("reject-choice").inert = !selected.length;
  byId("selection-note").textContent = selectionWarning(rows) || note;
  byId("selection-note").hidden = !byId("selection-note").textContent;
}

function whyNotSelected(row) {
  if (isGone(row)) return "has changed";
  return "held" in boxOf(row).dataset ? "was held after an error" : "needs its own page";
}

function selectAll(checked) {
  const { included, stops } = planSelectAll();
  const rows = rowsOf(document);
  for (const row of rows) select(row, checked && included.includes(row));
  if (!checked || !stops.length) return showSelection();
  const left = waitingRows().length - included.length;
  const why = whyNotSelected(stops[0]);
  showSelection(`${left} not selected: “${stops[0].dataset.title}” ${why}${left > stops.length ? ", and later calls may depend on it" : ""}.`);
}

document.addEventListener("change", ({ target }) => {
  if (target.id === "select-all") selectAll(target.checked);
  if (!target.closest(".pick")) return;
  select(target.closest("[data-id]"), target.checked);
  showSelection();
});

// Articles are read in turn: the buttons below one close it and open the next. The last one leads to the approval.
document.addEventListener("click", ({ target }) => {
  if (!target.dataset?.readNext) return;
  const rows = rowsOf(document);
  const row = target.closest("[data-id]");
  const next = rows.slice(rows.indexOf(row) + 1).find((each) => each.querySelector(".read-next"));
  boxOf(row).checked = target.dataset.readNext === "select";
  row.querySelector(".peek").open = false;
  showSelection();
  if (!next) return byId("approve-selection").focus();
  next.querySelector(".peek").open = true;
  next.querySelector(".peek > summary").focus({ preventScroll: true });
  next.scrollIntoView();
});

// The list stays as it is while it is in use. New proposals are announced instead.
function showArrivals() {
  const count = rowsOf(latestPage).filter((row) => !seenIds.has(row.dataset.id)).length;
  byId("arrived").hidden = !count;
  byId("arrived").firstChild.textContent = `${count} new`;
  const arrived = rowsOf(document).filter((row) => !seenIds.has(row.dataset.id));
  for (const row of arrived) {
    seenIds.add(row.dataset.id);
    row.classList.add("new");
  }
  if (!rowsOf(document).some(isSelected) && byId("selection-note")?.hidden) showSelection();
}
document.addEventListener("refreshed", showArrivals);

// For the same reason, a row that was decided or replaced meanwhile keeps its place and is only marked.
function markDepartures() {
  if (!latestPage.getElementById("proposals")) return; // live.js has moved the newest list into this page
  const waiting = new Map(rowsOf(latestPage).map((row) => [row.dataset.id, signed(row)]));
  for (const row of rowsOf(document)) {
    row.classList.toggle("gone", waiting.get(row.dataset.id) !== signed(row));
    row.classList.toggle("decided", !waiting.has(row.dataset.id));
  }
  if (rowsOf(document).some((row) => isSelected(row) && isGone(row))) showSelection();
}
document.addEventListener("refreshed", markDepartures);

byId("arrived").addEventListener("click", () => {
  const selected = rowsOf(document).filter(isSelected).map(signed);
  update(byId("proposals"), latestPage.getElementById("proposals"), true);
  for (const row of rowsOf(document)) if (selected.includes(signed(row))) select(row, true);
  document.dispatchEvent(new Event("refreshed"));
  showSelection();
  rowsOf(document).findLast((row) => row.classList.contains("new"))?.scrollIntoView({ block: "center" });
});

document.addEventListener("click", ({ target }) => {
  if (!target.dataset?.cookie) return;
  document.cookie = `${target.dataset.cookie}; max-age=604800; path=/; samesite=strict`;
  location.reload();
});

// A browser may restore a selection without a change event.
window.addEventListener("pageshow", () => {
  for (const row of rowsOf(document).filter(isSelected)) select(row, true);
  showSelection();
});

formHandlers.set("reject-selection", (form) => act(form, Object.fromEntries(rowsOf(document).filter(isSelected).map((row) => [boxOf(row).name, ""]))));
showSelection();
