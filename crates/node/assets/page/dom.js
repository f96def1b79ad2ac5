// Elements and words. All that comes from the cluster becomes text through `textContent`, and nothing else.

/** Characters that change the direction of text, or end a line. */
const HIDDEN = /[\p{Bidi_Control}\u2028\u2029]/gu;

/** An element with properties of its class, and children that are elements or texts. */
export function el(tag, className, ...children) {
  const made = document.createElement(tag);
  if (className) made.className = className;
  for (const child of children) {
    if (child === null || child === undefined) continue;
    made.append(child instanceof Node ? child : document.createTextNode(String(child).replace(HIDDEN, " ")));
  }
  return made;
}

export function fill(parent, ...children) {
  parent.replaceChildren(...children);
}

/**
 * A table; `columns` are [title, cell of a row, class]. On a narrow screen each row becomes a card.
 * `below` can give a row an element that has the whole width.
 */
export function table(columns, rows, nothing, below = () => null) {
  if (rows.length === 0) return el("p", "soft", nothing);
  const head = el("tr", "");
  for (const [title, , kind] of columns) head.append(el("th", kind === "number" ? kind : "", title));
  const body = el("tbody", "");
  for (const row of rows) {
    const line = el("tr", "");
    for (const [title, cell, kind] of columns) {
      const made = cell(row);
      const data = el("td", kind, made instanceof Node ? made : el("span", "", made));
      data.dataset.name = title;
      line.append(data);
    }
    body.append(line);
    const wide = below(row);
    if (wide === null) continue;
    const data = el("td", "wide", wide);
    data.colSpan = columns.length;
    line.className = "continued";
    body.append(el("tr", "", data));
  }
  return el("table", "", el("thead", "", head), body);
}

export function chip(severity, text) {
  return el("span", `chip ${severity}`, text);
}

/** What is not known is said to be so. */
export function known(value, shown = (it) => it) {
  return value === null || value === undefined ? el("span", "soft", "unknown") : shown(value);
}

export function lasting(ms) {
  if (ms < 1000) return `${ms} ms`;
  const s = ms / 1000;
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 120) return `${Math.round(s)} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  if (s < 172800) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86400)} days`;
}

/** Time between a moment and the node's now. Clocks of two moments are the node's own, never this browser's. */
export function ago(atMs, nowMs) {
  if (atMs === null || atMs === undefined || nowMs === null) return null;
  return `${lasting(Math.max(0, nowMs - atMs))} ago`;
}

export function clock(atMs) {
  if (atMs === null || atMs === undefined) return "time not known";
  return new Date(atMs).toISOString().replace("T", " ").replace(/\..*/, " UTC");
}

export function plain(number) {
  return number.toLocaleString("en-US").replaceAll(",", "\u202f");
}
