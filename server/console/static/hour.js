"use strict";
// "Allow for an hour" lists only the waiting calls that the rule approves with the chosen folder.

function showCoveredCalls() {
  const form = document.querySelector("#allow-hour form");
  if (!form) return;
  for (const row of form.querySelectorAll("[data-choices]")) {
    const choice = form.elements.namedItem(`folder-${row.dataset.server}`)?.value ?? "0";
    row.hidden = !row.dataset.choices.split(" ").includes(choice);
    row.querySelector("input").disabled = row.hidden;
  }
  const list = form.querySelector("#hour-waiting");
  if (list) list.hidden = !list.querySelector("[data-choices]:not([hidden])");
}

document.addEventListener("change", showCoveredCalls);
// A browser may restore an earlier choice without a change event.
window.addEventListener("pageshow", showCoveredCalls);
