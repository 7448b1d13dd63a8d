"use strict";
// Cuts the texts of the inbox's rows to the width of the screen, around what differs: between an old and a new value,
// and between similar texts of the list. A row that hides a part of its names or its change says that it must be opened.

const LENGTHS = [160, 110, 80, 64, 52, 44, 38, 32, 27, 23, 19, 16, 13, 10];
const FACT_LENGTH_MIN = 23;
const CONTEXT_MIN = 3;
const HALF_LINE_PX = 9;
const wholeTexts = new WeakMap();
const segmenter = new Intl.Segmenter();

function wholeText(element) {
  if (!wholeTexts.has(element)) {
    const text = element.textContent;
    const characters = Array.from(segmenter.segment(text), (each) => each.segment);
    wholeTexts.set(element, { text, characters, original: element.cloneNode(true) });
  }
  return wholeTexts.get(element);
}

// Show a range of the characters. The elements that highlight hidden characters stay.
function showRange(element, start, end) {
  const { characters, original } = wholeText(element);
  let [from, to] = [start, end].map((count) => characters.slice(0, count).join("").length);
  const nodes = [...original.cloneNode(true).childNodes];
  for (const node of nodes) {
    const text = node.textContent;
    node.textContent = text.slice(Math.max(from, 0), Math.max(to, 0));
    from -= text.length;
    to -= text.length;
  }
  element.replaceChildren(start ? "…" : "", ...nodes.filter((node) => node.textContent), end < characters.length ? "…" : "");
}

// Return the range of `own` that lies between the start and the end that it shares with `other`.
function difference(own, other) {
  const shortest = Math.min(own.length, other.length);
  let start = 0;
  while (start < shortest && own[start] === other[start]) start += 1;
  let shared = 0;
  while (start + shared < shortest && own.at(-1 - shared) === other.at(-1 - shared)) shared += 1;
  return { start, end: own.length - shared };
}

const sizeOf = (range) => range.end - range.start;
const unionOf = (ranges) => ({ start: Math.min(...ranges.map((each) => each.start)), end: Math.max(...ranges.map((each) => each.end)) });

// `change` is where an old or a new value differs from the other. `contrasts` are where similar texts differ, the closest first.
function describe(element, allTexts) {
  const { text, characters } = wholeText(element);
  const counterpart = element.matches("del, ins") && element.parentElement.querySelector(element.matches("del") ? "ins" : "del");
  const others = characters.length > LENGTHS.at(-1) ? allTexts.get(element.tagName) : new Map();
  const contrasts = [...others.values()]
    .filter((other) => other.text !== text)
    .map((other) => difference(characters, other.characters))
    .filter((range) => 2 * sizeOf(range) < characters.length)
    .sort((first, second) => sizeOf(first) - sizeOf(second));
  const change = counterpart ? difference(characters, wholeText(counterpart).characters) : null;
  return { element, text, characters, change, contrasts };
}

// Return the range that matters most among those that fit. Without one, a path keeps its end and a sentence its start.
function chooseRange({ text, characters, change, contrasts }, room) {
  const wanted = change ? [change, ...contrasts] : contrasts;
  const candidates = [unionOf(wanted), unionOf(wanted.slice(0, 2)), wanted[0], contrasts[0]];
  const fitting = wanted.length && candidates.find((range) => range && sizeOf(range) <= room);
  const edge = /^\S*\//.test(text) ? characters.length : 0;
  return fitting || wanted[0] || { start: edge, end: edge };
}

// Return the range of `length` characters, with its ellipses, that surrounds `range`. It reaches an end of the text if it can.
function surround(range, total, length) {
  const room = length - 2;
  const start = range.start - Math.max(Math.ceil((room - sizeOf(range)) / 2), 0);
  if (start <= 1 || range.end + CONTEXT_MIN < length) return { start: 0, end: length - 1 };
  if (start + room >= total - 1 || total - range.start + CONTEXT_MIN < length) return { start: total - length + 1, end: total };
  return { start, end: start + room };
}

// Show at most `length` characters. Return whether the text's change, or else the whole text, is still there.
function cut(found, length) {
  const { element, characters, change } = found;
  if (characters.length <= length) return true;
  // The first word of a title says what the call does.
  const firstWord = element.matches("strong") ? characters.indexOf(" ") + 1 : 0;
  const kept = 2 * firstWord < length ? firstWord : 0;
  const range = chooseRange(found, length - kept - 2);
  const shown = surround(range, characters.length, length - kept);
  if (shown.start > kept) {
    showRange(element, shown.start, shown.end);
    element.prepend(characters.slice(0, kept).join(""));
  } else {
    showRange(element, 0, shown.start ? shown.end : length - 1);
  }
  return Boolean(change) && shown.start <= change.start && change.end <= shown.end;
}

const isTooWide = (element) => element.scrollWidth > element.clientWidth;
const hasHiddenLine = (element) => element.scrollHeight > element.clientHeight + HALF_LINE_PX;
const overflows = (part) => isTooWide(part) || hasHiddenLine(part) || [...part.querySelectorAll(".fit")].some(isTooWide);
const partsOf = (row) => [...row.querySelectorAll(".r-what, .r-where, .item:not(.spare)")];

// Return the parts that hide something. Each round measures all rows at once, so the page is laid out only a few times.
function cutToFit(rows) {
  const allTexts = new Map();
  for (const element of rows.flatMap((row) => [...row.querySelectorAll(".fit")])) {
    const whole = wholeText(element);
    if (element.textContent !== whole.text) showRange(element, 0, whole.characters.length);
    if (!allTexts.has(element.tagName)) allTexts.set(element.tagName, new Map());
    allTexts.get(element.tagName).set(whole.text, whole);
  }
  const hiding = new Set();
  let parts = rows.flatMap(partsOf).filter(overflows);
  const texts = new Map(parts.map((part) => [part, [...part.querySelectorAll(".fit")].map((each) => describe(each, allTexts))]));
  for (const length of LENGTHS) {
    for (const part of parts) {
      const allowed = part.matches(".r-where") ? Math.max(length, FACT_LENGTH_MIN) : length;
      for (const found of texts.get(part)) if (!cut(found, allowed)) hiding.add(part);
    }
    parts = parts.filter(overflows);
  }
  return { hiding, clipped: new Set(parts) };
}

// The server counts the changes that it omits, and ends a very long text with an ellipsis.
function omitsSomething(row) {
  const texts = partsOf(row).flatMap((part) => [...part.querySelectorAll(".fit")]);
  const hasCount = [...row.querySelectorAll(".rest")].some((each) => each.checkVisibility());
  return hasCount || texts.some((each) => !each.checkVisibility() || wholeText(each).text.includes("…", 1));
}

// Rows that read the same may differ in anything that they do not show.
const readingOf = (row) => [...row.querySelectorAll(".r-what > :is(.verb, .fit), .r-where, .item")].filter((each) => each.checkVisibility()).map((each) => each.textContent).join("\n");

function fitRows(rows) {
  const { hiding, clipped } = cutToFit(rows);
  const readings = rows.map(readingOf);
  const states = rows.map((row, index) => {
    const isClipped = partsOf(row).some((part) => clipped.has(part));
    const hasTwin = readings.indexOf(readings[index]) !== readings.lastIndexOf(readings[index]);
    return { row, isClipped, isPartial: isClipped || hasTwin || partsOf(row).some((part) => hiding.has(part)) || omitsSomething(row) };
  });
  for (const { row, isClipped, isPartial } of states) {
    row.classList.toggle("clipped", isClipped);
    row.querySelector(".r-open").hidden = !isPartial;
  }
}

// A row's room changes with its width, and with the labels that queue.js gives it.
const fittedRooms = new WeakMap();
const roomOf = (row) => `${row.clientWidth} ${row.parentElement.className}`;

function fitChangedRows() {
  const rows = [...document.querySelectorAll("a.row")];
  if (rows.every((row) => fittedRooms.get(row) === roomOf(row))) return;
  fitRows(rows);
  for (const row of rows) fittedRooms.set(row, roomOf(row));
}

new ResizeObserver(fitChangedRows).observe(document.querySelector(".bar"));
document.addEventListener("refreshed", fitChangedRows);
fitChangedRows();
