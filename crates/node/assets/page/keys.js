// The keys, a page at a time. Many that stand alike come as groups.
import { chip, el, fill, known, lasting, plain, table } from "./dom.js";

const at = (id) => document.getElementById(id);
const HEARD = { now: "well", silent: "critical", closed: "critical", never: "unknown" };
/** With more keys, each has one line. */
const DETAILED_MAX = 10;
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

/** What is asked for now. An open group keeps its keys for who sends the same number `opened`. */
export const wanted = { text: "", troubled: false, group: "", opened: 0, page: 0 };

export function keysPath() {
  const query = new URLSearchParams({ text: wanted.text, troubled: wanted.troubled ? "1" : "0", group: wanted.group, page: String(wanted.page) });
  if (wanted.group !== "") query.set("opened", String(wanted.opened));
  return `/page/keys?${query}`;
}

export function listenToFilter(askAgain) {
  const change = () => {
    wanted.text = at("filter-text").value;
    wanted.troubled = at("filter-troubled").checked;
    wanted.group = "";
    wanted.page = 0;
    askAgain();
  };
  at("filter").addEventListener("input", change);
  at("filter").addEventListener("submit", (event) => {
    event.preventDefault();
    change();
  });
}

export function showKeys(found, askAgain) {
  if (found.groups.length > 0) {
    showGroups(found.groups, askAgain);
    showPages(found, askAgain);
    return;
  }
  const columns = [
    ["Key", (key) => el("span", "", name(key, askAgain), el("span", "line small soft", short(key.chain))), ""],
    ["State", state, "state"],
    ["Holder", holder, ""],
    ["Other signers", standbys, ""],
    ["Height", height, "number"],
    ["Uptime 24 h", (key) => uptime(key.uptime?.[0]), "number"],
    ["30 days", (key) => uptime(key.uptime?.[1]), "number"],
    ["Last signature", (key) => known(key.signed_ms_ago, (ms) => `${lasting(ms)} ago`), "number"],
  ];
  const gone = wanted.group === "" ? "no matching key" : "the keys of this group have changed and are in other groups";
  const nothing = found.total === 0 ? "this cluster has no keys" : gone;
  const isShort = found.matching > DETAILED_MAX;
  at("keys").classList.toggle("short", isShort);
  fill(at("keys"), table(columns, found.keys, nothing, (key) => (isShort ? null : key.blocks && strip(key.blocks))));
  showPages(found, askAgain);
}

/** A click shows only this key, with its details. */
function name(key, askAgain) {
  const made = button(key.name, () => {
    Object.assign(wanted, { text: key.id.slice(0, 12), group: "", page: 0 });
    at("filter-text").value = wanted.text;
    askAgain();
  });
  made.className = "name";
  return made;
}

function uptime(counts) {
  const unseen = counts?.unknown > 0 ? el("span", "small soft", ` ${plain(counts.unknown)} unknown`) : null;
  return el("span", "", known(counts?.percent ?? null, (percent) => `${percent.toFixed(3)} %`), unseen);
}

function showGroups(groups, askAgain) {
  const columns = [
    ["Keys", (group) => button(plain(group.keys), () => open(group.id, askAgain)), "number"],
    ["State", state, "state"],
    ["Signers", groupSigners, ""],
    ["Chain", (group) => short(group.chain), "small"],
    ["Height", (group) => `up to ${plain(group.height)}`, "number"],
    ["Such as", (group) => group.names.join(", "), "small soft"],
  ];
  at("keys").classList.remove("short");
  fill(at("keys"), table(columns, groups, ""));
}

/** The name of an Ethereum network ends with 64 hex digits. */
function short(chain) {
  return chain.replace(/([0-9a-f]{12})[0-9a-f]{52}$/, "$1\u2026");
}

/** Shows the keys of one group; of none: all groups. */
function open(group, askAgain) {
  wanted.group = group;
  wanted.opened = Math.floor(Math.random() * Number.MAX_SAFE_INTEGER);
  wanted.page = 0;
  askAgain();
}

function groupSigners(group) {
  if (group.shared) return el("span", "", group.signers.join(", "), el("span", "line small soft", "shared by all"));
  const others = group.signers.filter((signer) => signer !== group.holder);
  return el("span", "", group.holder ?? el("span", "critical", "no holder"), el("span", "line small soft", `others: ${others.join(", ") || "none"}`));
}

function button(text, act) {
  const made = el("button", "", text);
  made.type = "button";
  made.addEventListener("click", act);
  return made;
}

function state(key) {
  if (key.severity === "well") {
    const shares = key.shares ? el("span", "line small soft", `${key.shares[0]} of ${key.shares[1]} shares answer`) : null;
    const isResting = key.idle || key.state.startsWith("retired");
    return el("span", "", chip(isResting ? "unknown" : "well", key.idle ? "idle" : key.state), shares);
  }
  const lines = key.troubles.map((trouble) => el("span", "line", chip(key.severity, trouble)));
  if (key.state !== "active") lines.push(el("span", "line small", key.state));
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
function strip({ first_height: first, outcomes, failovers }) {
  const all = outcomes.map((outcome) => outcome ?? "unknown");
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
  return el("div", "", row, el("div", "legend small soft", heights, ...counts, moved));
}

function showPages(found, askAgain) {
  const back = wanted.group === "" ? [] : [button("all groups", () => open("", askAgain))];
  if (found.matching === 0) return fill(at("pages"), ...back);
  const go = (text, page) => {
    const made = button(text, () => {
      wanted.page = page;
      askAgain();
    });
    made.disabled = page < 0 || page >= found.pages;
    return made;
  };
  const some = found.matching === found.total ? (found.total === 1 ? "1 key" : `${plain(found.total)} keys`) : `${plain(found.matching)} of ${plain(found.total)} keys`;
  if (found.pages <= 1) return fill(at("pages"), ...back, el("span", "soft small", some));
  fill(at("pages"), ...back, go("back", found.page - 1), el("span", "soft", `page ${plain(found.page + 1)} of ${plain(found.pages)}, ${some}`), go("next", found.page + 1));
}
