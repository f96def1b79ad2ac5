// Asks this node again and again, one question at a time, and says how old the answer is.
import { clock, el, fill, lasting } from "./dom.js";
import { hashOf, keysPath, showKeys, viewOf } from "./keys.js";
import { showBanner, showOverview, showVerdict } from "./overview.js";

const EVERY_MS = 2000;
const PATIENCE_MS = 8000;
const AFTER_FAILURE_MAX_MS = 30000;
/** An answer that is older is shown as past. */
const OLD_MS = 6000;
/** Longest wait of an answer for the end of a click. */
const CLICK_MS = 2000;

const at = (id) => document.getElementById(id);
/** The overview on the screen, and when it arrived. */
let shown = null;
/** The keys that the URL asks for, and the last such view that was a list. */
let view = null;
let list = viewOf("");
let opened = 0;
/** The view that the reader has left by a link or the back button. The next answer moves the focus. */
let left = null;
let clicked = Promise.resolve();
let failures = 0;
let said = "";
let timer = null;
let asking = false;
let again = false;

async function ask(path) {
  const headers = {};
  const token = sessionStorage.getItem("token");
  if (token) headers.Authorization = `Bearer ${token}`;
  // With `credentials: "omit"`, a browser may leave out the client certificate.
  const answer = await fetch(path, { headers, cache: "no-store", signal: AbortSignal.timeout(PATIENCE_MS) });
  if (answer.status === 403) throw new Refused((await answer.text()).trim());
  if (!answer.ok) throw new Error(`HTTP status ${answer.status}`);
  return answer.json();
}

class Refused extends Error {}

async function look() {
  if (asking) {
    again = true;
    return;
  }
  asking = true;
  clearTimeout(timer);
  try {
    const asked = view;
    const overview = await ask("/page/overview");
    const arrivedAt = Date.now();
    const keys = await ask(keysPath(asked, opened));
    await clicked;
    failures = 0;
    said = "";
    shown = { overview, arrivedAt };
    at("token").hidden = true;
    at("all").hidden = false;
    showOverview(overview);
    // The banner changes its height, so it comes before any scrolling.
    showAge();
    if (asked === view) showView(keys, overview.node.now_ms);
  } catch (error) {
    failed(error);
  }
  asking = false;
  showAge();
  const wait = again ? 0 : failures === 0 ? EVERY_MS : Math.min(EVERY_MS * 2 ** failures, AFTER_FAILURE_MAX_MS);
  again = false;
  timer = setTimeout(look, wait);
}

function showView(keys, nowMs) {
  const lastPage = Math.max(1, keys.pages);
  if (view.key === "" && view.page > lastPage) return replaceView({ ...view, page: lastPage });
  showKeys(keys, view, list, nowMs);
  if (left === null) return;
  // A reader who returns from a key or a group continues at its row.
  const origin = hashOf({ ...left, page: 1 });
  const isReturn = view.key === "" && (left.key !== "" || left.group !== "");
  const row = isReturn ? [...at("keys").querySelectorAll("a")].find((it) => it.hash === origin) : undefined;
  const target = row ?? at("keys-title");
  target.focus({ preventScroll: true });
  target.scrollIntoView({ block: row ? "center" : "start" });
  left = null;
}

/** Makes the controls and the list follow the URL. */
function readUrl() {
  view = viewOf(location.hash);
  if (view.key === "") {
    if (view.group !== list.group) opened = Math.floor(Math.random() * Number.MAX_SAFE_INTEGER);
    list = view;
  }
  if (at("filter-text").value !== list.text) at("filter-text").value = list.text;
  at("filter-troubled").checked = list.troubled;
  look();
}

/** Adds no step to the history, because each typed letter would be one. */
function replaceView(wanted) {
  history.replaceState(null, "", hashOf(wanted));
  readUrl();
}

function filter(event) {
  event.preventDefault();
  left = null;
  replaceView({ text: at("filter-text").value, troubled: at("filter-troubled").checked });
}

/** If rows move between the press and the release of a button, the click is lost. So answers wait for the release. */
function waitForClick() {
  const { promise, resolve } = Promise.withResolvers();
  const signal = AbortSignal.timeout(CLICK_MS);
  signal.addEventListener("abort", resolve);
  for (const end of ["click", "pointercancel"]) addEventListener(end, () => setTimeout(resolve), { signal });
  clicked = promise;
}

function failed(error) {
  failures += 1;
  said = error.message;
  if (!(error instanceof Refused)) {
    // Old answers stay, as old ones.
    if (shown === null) showBanner("unknown", "This guard node does not answer", [el("li", "", said)]);
    return;
  }
  sessionStorage.removeItem("token");
  shown = null;
  at("all").hidden = true;
  at("token").hidden = false;
  fill(at("token-said"), said);
  showBanner("unknown", "Token needed", []);
}

function outdatedText(isOld) {
  if (isOld) return `Out of date: all values are from ${clock(shown.overview.node.now_ms)}.`;
  if (shown?.overview.cluster.leader === null) return "This guard node has no leader, so its keys and uptimes may be out of date.";
  return null;
}

/** Shows the verdict only while it is recent. */
function showAge() {
  const age = shown === null ? 0 : Date.now() - shown.arrivedAt;
  // A browser lets a hidden tab ask only once a minute. There, age alone is no sign of a failure.
  const isOld = age > OLD_MS && (failures > 0 || !document.hidden);
  document.body.classList.toggle("past", isOld);
  const warning = outdatedText(isOld);
  fill(at("fresh"), shown === null || warning !== null ? "" : "live");
  fill(at("outdated"), warning);
  if (isOld) {
    const silence = `Guard node ${shown.overview.node.id} has not answered for ${lasting(age)}${said ? ` (${said})` : ""}.`;
    const advice = el("li", "", "Open the status page of another guard node, or run ", el("code", "", "interlock status"), ".");
    showBanner("unknown", "No answer: unknown how many keys sign", [el("li", "", silence), advice]);
  } else if (shown !== null) {
    showVerdict(shown.overview);
  }
}

at("token").addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem("token", at("token-text").value.trim());
  at("token-text").value = "";
  failures = 0;
  look();
});
document.addEventListener("visibilitychange", () => {
  showAge();
  if (!document.hidden) look();
});
setInterval(showAge, 1000);
at("filter").addEventListener("input", filter);
at("filter").addEventListener("submit", filter);
addEventListener("pointerdown", waitForClick);
addEventListener("hashchange", () => {
  left = view;
  readUrl();
});
// A link to the present view changes no URL, but must lead there too.
addEventListener("click", (event) => {
  if (event.target.closest("a")?.href !== location.href) return;
  left = viewOf("");
  look();
});
if (viewOf(location.hash).key !== "") left = list;
readUrl();
