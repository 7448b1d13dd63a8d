"use strict";
// The inbox's keys. The current row is the one with the focus, so Enter follows its link. No key approves.

const ROW_STEPS = { j: 1, k: -1 };

const rowLinks = () => [...document.querySelectorAll("a.row")];

function moveFocus(current, step) {
  const links = rowLinks();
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

// Back returns to the row that was opened. If that was decided meanwhile, it returns to the one in its place.
document.addEventListener("click", ({ target }) => {
  const link = target.closest("a.row");
  if (link) history.replaceState({ href: link.href, position: rowLinks().indexOf(link) }, "");
});

function restoreFocus({ href, position }) {
  const links = rowLinks();
  const link = links.find((each) => each.href === href) ?? links[position] ?? links.at(-1);
  link?.focus({ preventScroll: true });
}
if (history.state?.href) restoreFocus(history.state);
