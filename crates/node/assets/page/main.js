// Asks this node again and again, one question at a time, and says how old the answer is.
import { fill, el, lasting } from "./dom.js";
import { keysPath, listenToFilter, showKeys, wanted } from "./keys.js";
import { showOverview } from "./overview.js";

const EVERY_MS = 2000;
const PATIENCE_MS = 8000;
const AFTER_FAILURE_MAX_MS = 30000;
/** An answer that is older is shown as past. */
const OLD_MS = 6000;

const at = (id) => document.getElementById(id);
let answeredAt = null;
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
    const overview = await ask("/page/overview");
    const keys = await ask(keysPath());
    if (keys.page > 0 && keys.page >= keys.pages) wanted.page = Math.max(0, keys.pages - 1);
    showOverview(overview);
    showKeys(keys, look);
    at("token").hidden = true;
    at("all").hidden = false;
    answeredAt = Date.now();
    failures = 0;
    said = "";
  } catch (error) {
    failed(error);
  }
  asking = false;
  showAge();
  const wait = again ? 0 : failures === 0 ? EVERY_MS : Math.min(EVERY_MS * 2 ** failures, AFTER_FAILURE_MAX_MS);
  again = false;
  if (!document.hidden) timer = setTimeout(look, wait);
}

function failed(error) {
  failures += 1;
  said = error.message;
  if (!(error instanceof Refused)) {
    // Old answers stay, as old ones.
    if (answeredAt === null) verdict("This node does not answer", error.message);
    return;
  }
  sessionStorage.removeItem("token");
  answeredAt = null;
  at("all").hidden = true;
  at("token").hidden = false;
  at("token-said").textContent = said;
  verdict("Token needed", "");
}

function verdict(title, text) {
  const place = at("verdict");
  place.className = "unknown";
  place.querySelector("h2").textContent = title;
  fill(place.querySelector("ul"), ...(text ? [el("li", "", text)] : []));
}

function showAge() {
  const age = answeredAt === null ? null : Date.now() - answeredAt;
  const old = age === null || age > OLD_MS;
  document.body.classList.toggle("past", old && answeredAt !== null);
  const fresh = at("fresh");
  fresh.className = old ? "late" : "";
  if (age === null) fresh.textContent = said;
  else if (old) fresh.textContent = `No answer for ${lasting(age)}. This page is out of date. ${said}`;
  else fresh.textContent = "live";
}

at("token").addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem("token", at("token-text").value.trim());
  at("token-text").value = "";
  failures = 0;
  look();
});
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) look();
});
setInterval(showAge, 1000);
listenToFilter(look);
look();
