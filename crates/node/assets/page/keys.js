// The keys, a page at a time. Many that stand alike come as groups.
import { byName, chip, el, fill, keyed, known, lasting, link, plain, table } from "./dom.js";

const at = (id) => document.getElementById(id);
const HEARD = { now: "well", silent: "critical", closed: "critical", never: "unknown" };
/** With more keys, each has one line. */
const DETAILED_MAX = 10;
/** The node refuses a longer text in a query. */
const QUERY_BYTES_MAX = 128;
/** Longest strip, in blocks. */
const STRIP_MAX = 100;
/** Blocks are recorded late. So the uptime counts unknown blocks only after this time without a block. */
const UNSEEN_MS = 60000;
/** The same for a key that does not sign. It is losing blocks, so its figures are out of date sooner. */
const UNSEEN_STOPPED_MS = 5000;
/** The sign and the words of each outcome of a block. The signs differ without color. */
const OUTCOMES = {
  signed: ["", "signed"],
  missed: ["\u00d7", "missed"],
  not_included: ["o", "signed, but not included"],
  foreign: ["!", "signed by a copy"],
  jailed: ["#", "in jail"],
  not_in_set: ["\u2013", "not in the set"],
  unknown: ["?", "unknown"],
};

/** The part of the URL after `#` says which keys are shown. So links, reloads and the back button work. */
export function viewOf(hash) {
  const query = new URLSearchParams(hash.slice(1));
  const text = (name) => {
    const whole = query.get(name) ?? "";
    return whole.slice(0, new TextEncoder().encodeInto(whole, new Uint8Array(QUERY_BYTES_MAX)).read);
  };
  const page = /^[1-9]\d{0,8}$/.test(text("page")) ? Number(text("page")) : 1;
  return { key: text("key"), text: text("text"), troubled: text("troubled") === "1", group: text("group"), page };
}

export function hashOf({ key = "", text = "", troubled = false, group = "", page = 1 }) {
  const parts = Object.entries({ key, text, troubled: troubled ? "1" : "", group, page: page > 1 ? String(page) : "" });
  return `#${new URLSearchParams(parts.filter(([, value]) => value !== "")).toString() || "keys-title"}`;
}

/** An open group keeps its keys for all requests with the same number `opened`. */
export function keysPath({ key, text, troubled, group, page }, opened) {
  if (key !== "") return `/page/keys?${new URLSearchParams({ name: key })}`;
  const query = new URLSearchParams({ text, troubled: troubled ? "1" : "0", group, page: String(page - 1) });
  if (group !== "") query.set("opened", String(opened));
  return `/page/keys?${query}`;
}

export function keyLink(name, text = name) {
  return keyed(name, link(hashOf({ key: name }), "name", text));
}

/** `list` is the last view that was not a single key. */
export function showKeys(found, view, list, nowMs) {
  fill(at("keys-title"), view.key === "" ? "Keys" : `Key ${view.key}`);
  at("filter").hidden = view.key !== "";
  fill(at("back"), wayBack(view, list));
  const isShort = found.groups.length === 0 && found.matching > DETAILED_MAX;
  at("keys").classList.toggle("short", isShort);
  fill(at("keys"), found.groups.length > 0 ? groupTable(found.groups, view) : keyTable(found, view, isShort, nowMs));
  fill(at("pages"), ...pages(found, view));
}

function wayBack(view, list) {
  if (view.key !== "") return link(hashOf(list), "", "\u2190 Back to the list");
  return view.group === "" ? null : link(hashOf({ troubled: view.troubled }), "", "\u2190 All groups");
}

function keyTable(found, view, isShort, nowMs) {
  const keys = found.keys.map((key) => ({ ...key, unseen: unseenOf(key, nowMs) }));
  const columns = [
    ["Key", (key) => el("span", "", keyLink(key.name), el("span", "line small soft", short(key.chain))), "title"],
    ["State", state, "state"],
    ["Holder", holder, ""],
    ["Other signers", standbys, "minor"],
    ["Height", height, "number minor"],
    ["Uptime 24 h", (key) => uptime(key.uptime?.[0], key.unseen), "number"],
    ["30 days", (key) => uptime(key.uptime?.[1], key.unseen), "number minor"],
    ["Last signature", (key) => known(key.signed_ms_ago, (ms) => `${lasting(ms)} ago`), "number"],
  ];
  const below = (key) => (isShort || !key.blocks ? null : strip(key.blocks, key.unseen));
  return table(columns, keys, whyEmpty(found, view), (key) => key.id, below);
}

function whyEmpty(found, view) {
  if (found.total === 0) return "this cluster has no keys";
  if (view.key !== "") return "no key has this name";
  return view.group === "" ? "no matching key" : "the keys of this group have changed and are in other groups";
}

/** The time since the newest block that a witness saw, and the blocks that fit into it. `null`: it is recent. */
function unseenOf({ blocks, signing }, nowMs) {
  if (!blocks || nowMs === null || signing === "retired") return null;
  const ms = nowMs - blocks.newest_unix_seconds * 1000;
  const blockMs = blocks.block_ms ?? 1000;
  // The time of a block is about when its voting began. So the newest one is always one or two blocks old.
  const usualMs = Math.max(3 * blockMs, signing === "signs" ? UNSEEN_MS : UNSEEN_STOPPED_MS);
  return ms > usualMs ? { ms, blocks: Math.floor(ms / blockMs) } : null;
}

function uptime(counts, unseen) {
  if (!counts || counts.percent === null) return known(null);
  const percent = `${counts.percent.toFixed(3)}\u00a0%`;
  // The figure does not count the newest blocks yet, which the key may have missed.
  if (unseen && (unseen.ms <= UNSEEN_MS || counts.unknown === 0)) {
    return el("span", "", known(null), el("span", "line small soft", `was ${percent}`));
  }
  return el("span", "", percent, counts.unknown > 0 ? el("span", "note small soft", `${plain(counts.unknown)} unknown`) : null);
}

function groupTable(groups, view) {
  const open = (group) => link(hashOf({ troubled: view.troubled, group: group.id }), "name", keyCount(group.keys));
  const columns = [
    ["Keys", open, "title"],
    ["State", state, "state"],
    ["Signers", groupSigners, ""],
    ["Chain", (group) => short(group.chain), "small"],
    ["Height", (group) => `up to ${plain(group.height)}`, "number"],
    ["Such as", (group) => group.names.toSorted(byName).join(", "), "small soft"],
  ];
  return table(columns, groups, "", (group) => group.id);
}

function keyCount(count) {
  return count === 1 ? "1 key" : `${plain(count)} keys`;
}

/** The name of an Ethereum network ends with 64 hex digits. */
function short(chain) {
  return chain.replace(/([0-9a-f]{12})[0-9a-f]{52}$/, "$1\u2026");
}

function groupSigners(group) {
  if (group.shared) return el("span", "", group.signers.join(", "), el("span", "line small soft", "shared by all"));
  const others = group.signers.filter((signer) => signer !== group.holder);
  return el("span", "", group.holder ?? el("span", "critical", "no holder"), el("span", "line small soft", `others: ${others.join(", ") || "none"}`));
}

function state(key) {
  if (key.severity === "well") {
    const shares = key.shares ? el("span", "line small soft", `${key.shares[0]} of ${key.shares[1]} shares answer`) : null;
    const isResting = key.idle || key.state.startsWith("retired");
    return el("span", "", chip(isResting ? "unknown" : "well", key.idle ? "idle" : key.state), shares);
  }
  // The state of a stopped key has the reason, so it replaces the problem that only names the state.
  const troubles = key.state === "active" ? key.troubles : [key.state, ...key.troubles.filter((it) => !key.state.startsWith(it))];
  const lines = troubles.map((trouble) => el("span", "line", chip(key.severity, trouble)));
  return el("span", "", ...lines);
}

function holder(key) {
  if (key.shared) return el("span", "soft", "shared by all signers");
  if (key.holder === null) return el("span", "critical", "none");
  const { name, heard, silent_ms: silent } = key.holder;
  const how = { now: "connected", silent: `unreachable for ${lasting(silent ?? 0)}`, closed: "disconnected", never: "not connected to this node" }[heard];
  const [signer, process] = name.split("/");
  return el("span", "", signer, " ", el("span", `line small ${HEARD[heard]}`, how), el("span", "line small soft", `${process}, lease epoch ${plain(key.epoch)}`));
}

function readiness(signer) {
  if (signer.cosigner_only) return el("span", "small soft", "cosigner only");
  return signer.ready ? chip("well", "ready") : chip("unknown", "not ready");
}

function standbys(key) {
  const others = key.signers.filter((signer) => key.holder === null || !key.holder.name.startsWith(`${signer.name}/`));
  if (others.length === 0) return el("span", "soft", "none registered");
  return el("span", "", ...others.map((signer) => el("span", "line", signer.name, " ", readiness(signer))));
}

function height(key) {
  const approved = key.approved.map((position) => el("span", "line small soft", position));
  const window = key.window_height === null ? null : el("span", "line small", `reserved to ${plain(key.window_height)}`);
  return el("span", "", plain(key.height), ...approved, window);
}

function block(outcome) {
  return el("span", `block is-${outcome}`, OUTCOMES[outcome][0]);
}

/** The last blocks, oldest first. The line below them counts each sign, and so explains it. */
function strip({ first_height: firstSeen, outcomes, failovers: allFailovers }, unseen) {
  const estimated = Array(Math.min(unseen?.blocks ?? 0, STRIP_MAX)).fill("unknown");
  const all = [...outcomes.map((outcome) => outcome ?? "unknown"), ...estimated].slice(-STRIP_MAX);
  const first = firstSeen + outcomes.length + (unseen?.blocks ?? 0) - all.length;
  const failovers = allFailovers.filter((height) => height >= first);
  const blocks = all.map((outcome, index) => {
    const made = block(outcome);
    made.title = `${first + index}: ${OUTCOMES[outcome][1]}`;
    made.classList.toggle("moved", failovers.includes(first + index));
    return made;
  });
  const counts = Object.entries(OUTCOMES).flatMap(([outcome, [, words]]) => {
    const count = all.filter((it) => it === outcome).length;
    return count === 0 ? [] : [el("span", "", block(outcome), ` ${count} ${words}`)];
  });
  const moved = failovers.length === 0 ? null : el("span", "", `\u25bc new holder at ${[...new Set(failovers)].reverse().map(plain).join(", ")}`);
  const row = el("div", "strip", ...blocks);
  row.setAttribute("aria-hidden", "true");
  const heights = el("span", "", `Blocks ${plain(first)} to ${plain(first + all.length - 1)}`);
  const estimate = unseen && el("span", "warning", `No block seen for ${lasting(unseen.ms)}: the newest heights are estimated`);
  return el("div", "", row, el("div", "legend small soft", heights, ...counts, moved, estimate));
}

function pages(found, view) {
  if (found.matching === 0 || view.key !== "") return [];
  const some = found.matching === found.total ? keyCount(found.total) : `${plain(found.matching)} of ${keyCount(found.total)}`;
  if (found.pages <= 1) return [el("span", "soft small", some)];
  const go = (text, page) => (page < 1 || page > found.pages ? null : keyed(text, link(hashOf({ ...view, page }), "button", text)));
  return [go("previous", view.page - 1), el("span", "soft", `page ${plain(view.page)} of ${plain(found.pages)}, ${some}`), go("next", view.page + 1)];
}
