"use strict";
// The inbox's keys. The current row is the one with the focus, so Enter follows its link. No key approves.

const ROW_STEPS = { j: 1, k: -1 };

function moveFocus(current, step) {
  const links = [...document.querySelectorAll("a.row")];
  const link = links[current ? links.indexOf(current) + step : 0];
  link?.focus({ preventScroll: true });
  link?.scrollIntoView({ block: "nearest" });
}

document.addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || target.matches("input:not([type=checkbox]), textarea, select")) return;
  const row = target.closest("li:has(> a.row)");
  if (key in ROW_STEPS) moveFocus(row?.querySelector("a.row"), ROW_STEPS[key]);
  else if (key === "x" && row) row.querySelector(".pick input")?.click();
  else if (key === " " && target.matches("a.row")) row.querySelector(".peek").toggleAttribute("open");
  else return;
  event.preventDefault();
});
