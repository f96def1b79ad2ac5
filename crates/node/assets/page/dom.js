// Elements and words. All that comes from the cluster becomes a text node, and nothing else.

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

export function link(href, className, ...children) {
  const made = el("a", className, ...children);
  made.href = href;
  return made;
}

/** Names an element among its siblings, so that `fill` finds it again at another place in its list. */
export function keyed(key, element) {
  element.dataset.key = key;
  return element;
}

/**
 * Makes the content of `parent` equal to `children`, which are elements or texts. This is the only way to change content.
 * Existing nodes stay, so focus, selection and scroll positions survive. A new element may be dropped for its old
 * twin, so it must have no listeners: use a link.
 */
export function fill(parent, ...children) {
  updateChildren(parent, el("div", "", ...children));
}

function updateChildren(parent, model) {
  const identity = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;
  const unused = Map.groupBy(parent.childNodes, identity);
  const wanted = [...model.childNodes].map((made) => {
    const old = unused.get(identity(made))?.shift();
    if (old) update(old, made);
    return old ?? made;
  });
  for (const old of [...unused.values()].flat()) old.remove();

  let next = parent.firstChild;
  for (const node of wanted) {
    // A node that is moved loses focus and selection. So the nodes before it move instead.
    const stays = node === next || (next !== null && isInUse(node) && isBefore(next, node));
    if (stays) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function isInUse(node) {
  const selection = getSelection();
  return node.contains(document.activeElement) || (node.isConnected && !selection.isCollapsed && selection.containsNode(node, true));
}

function isBefore(node, other) {
  return (node.compareDocumentPosition(other) & Node.DOCUMENT_POSITION_FOLLOWING) !== 0;
}

function update(old, made) {
  if (old.isEqualNode(made)) return;
  if (old instanceof Text) return updateText(old, made.data);
  for (const name of old.getAttributeNames()) if (!made.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of made.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  updateChildren(old, made);
}

/** Replaces only the part that differs, because a selection may be in the rest. */
function updateText(old, text) {
  const common = Math.min(old.length, text.length);
  let start = 0;
  while (start < common && old.data[start] === text[start]) start += 1;
  let end = 0;
  while (start + end < common && old.data.at(-1 - end) === text.at(-1 - end)) end += 1;
  old.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

/**
 * A table; `columns` are [title, cell of a row, class]. On a narrow screen each row becomes a card.
 * `keyOf` names a row among the others. `below` can give a row an element that has the whole width.
 */
export function table(columns, rows, nothing, keyOf, below = () => null) {
  if (rows.length === 0) return el("p", "soft", nothing);
  const head = el("tr", "");
  for (const [title, , kind] of columns) head.append(el("th", kind === "number" ? kind : "", title));
  const body = el("tbody", "");
  for (const row of rows) {
    const line = keyed(keyOf(row), el("tr", ""));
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
    body.append(keyed(`below ${keyOf(row)}`, el("tr", "", data)));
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

/** Puts `val-2` before `val-10`. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

export function plain(number) {
  return number.toLocaleString("en-US").replaceAll(",", "\u202f");
}
