"use strict";
// Gives each article's frame the height of its content, so that only the page scrolls. The frame runs no script itself.
// If this fails, the frame keeps its own scroll bar, so no text is cut off.

function fitFrame(frame) {
  const root = frame.contentDocument?.documentElement;
  if (!root || !frame.offsetWidth) return;
  // A table that must scroll anyway gets wider columns, so it is measured without them.
  const tables = [...root.querySelectorAll(".wide")];
  if (frame.dataset.width !== String(root.clientWidth)) {
    frame.dataset.width = root.clientWidth;
    for (const table of tables) table.removeAttribute("data-scrolls");
  }
  const tooWide = tables.filter((table) => table.scrollWidth > table.clientWidth + 1);
  for (const table of tooWide) table.setAttribute("data-scrolls", "");
  frame.style.height = `${Math.ceil(root.getBoundingClientRect().height)}px`;
}

// The height changes with the frame's width, with each picture that arrives, and when the reader folds a section.
const frameSizes = new ResizeObserver((entries) => {
  for (const { target } of entries) {
    const frame = target.ownerDocument.defaultView?.frameElement ?? target;
    requestAnimationFrame(() => frame.matches("iframe") && fitFrame(frame));
  }
});

function followFrame(frame) {
  const page = frame.contentDocument;
  if (!page?.body || page.URL === "about:blank") return;
  frameSizes.observe(frame);
  frameSizes.observe(page.body);
  fitFrame(frame);
}

document.addEventListener("load", ({ target }) => target.matches?.(".article iframe") && followFrame(target), true);
document.querySelectorAll(".article iframe").forEach(followFrame);
