// A proxy before a real guard node that simulates 80 keys. Files, help pages and headers are those of the node.
import { once } from "node:events";
import { createServer } from "node:http";

const PAGE_KEYS = 50;
const LISTED_OF_KIND = 5;
const BLOCK_MS = 3000;

export function concern(severity, kind, about, text, more = {}) {
  return { severity, kind, about, text, count: 1, lasted_ms: 12000, cause: null, key_state: null, page: "InterlockSignerWithoutGuard", ...more };
}

export function signer(name, more = {}) {
  return { name, region: "eu-west", silent_ms: 80, certificate_expires_in_seconds: 7e6, closed: false, keys: 80, problem: null, ...more };
}

function key(number, nowMs) {
  return {
    name: `val-${number}`, id: number.toString(16).padEnd(64, "f"), chain: `cometbft:chain-${number}`,
    state: "active", severity: "well", troubles: [], idle: false, signing: "signs", signed_ms_ago: 900, shares: null,
    holder: { name: "alpha/45ee8194", heard: "now", silent_ms: 80 }, shared: false, epoch: 1,
    height: 18400100, approved: ["18400100/0/precommit"], window_height: null,
    signers: ["alpha", "beta"].map((name) => ({ name, ready: true, cosigner_only: false })),
    uptime: [{ percent: 100, unknown: 0 }, { percent: 100, unknown: 0 }],
    blocks: {
      first_height: 18400001, outcomes: Array(100).fill("signed"), failovers: [],
      newest_unix_seconds: Math.floor(nowMs / 1000), block_ms: BLOCK_MS,
    },
  };
}

export class Fleet {
  url;
  /** The overview of the real node. */
  real;
  overview;
  keys;
  /** If set, the list without a filter has these groups instead of keys. */
  groups;
  isDown;
  #server;

  static async start(nodeUrl) {
    const fleet = new Fleet();
    fleet.real = await (await fetch(`${nodeUrl}/page/overview`)).json();
    fleet.reset();
    fleet.#server = createServer((request, response) => fleet.#serve(nodeUrl, request, response).catch(() => response.destroy()));
    await once(fleet.#server.listen(0, "127.0.0.1"), "listening");
    fleet.url = `http://127.0.0.1:${fleet.#server.address().port}/`;
    return fleet;
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** All keys sign. */
  reset() {
    this.isDown = false;
    this.groups = [];
    this.keys = Array.from({ length: 80 }, (_, index) => key(index + 1, this.real.node.now_ms));
    this.overview = {
      ...structuredClone(this.real), severity: "well", concerns: [], counted_concerns: [], more_concerns: 0,
      advice: [], counted_advice: [], alarms: [], announcements: [], signers: [signer("alpha/45ee8194"), signer("beta/afd4d948")],
    };
  }

  /** Gives these keys a problem, and lists it as a guard node does. */
  trouble(keys, severity, kind, text, more = {}) {
    for (const it of keys) {
      it.troubles = severity === "critical" ? [text, ...it.troubles] : [...it.troubles, text];
      if (it.severity !== "critical") it.severity = severity;
      if (severity === "critical") it.signing = "stopped";
    }
    const all = keys.map((it) => concern(severity, kind, `key ${it.name}`, text, more));
    this.report(...all.slice(0, LISTED_OF_KIND));
    const rest = all.slice(LISTED_OF_KIND);
    if (rest.length > 0) this.overview.counted_concerns.push({ ...rest[0], count: rest.length, differs: false });
    this.overview.more_concerns += rest.length;
  }

  report(...concerns) {
    // `critical` sorts before `warning`.
    this.overview.concerns = [...this.overview.concerns, ...concerns].sort((one, other) => one.severity.localeCompare(other.severity));
    this.overview.severity = this.overview.concerns[0].severity;
  }

  /** Beta is the standby, and alpha the holder. */
  kill(name) {
    const about = `signer ${name}`;
    const problem = concern("warning", "signer_disconnected", about, "it is not connected (key val-1 and 79 more)");
    const cause = { kind: problem.kind, about };
    this.report(problem);
    Object.assign(this.overview.signers.find((it) => it.name.startsWith(name)), { closed: true, problem });
    for (const it of this.keys) it.signers.find((other) => other.name === name).ready = false;
    if (name === "beta") return this.trouble(this.keys, "warning", "no_standby", "no standby is ready", { cause });
    for (const it of this.keys) it.holder.heard = "closed";
    this.trouble(this.keys, "critical", "holder_gone", "the holder alpha has disconnected", { cause });
  }

  freeze(name, reason) {
    const frozen = this.keys.find((it) => it.name === name);
    frozen.state = `frozen (${reason})`;
    this.trouble([frozen], "critical", "frozen", "frozen", { key_state: frozen.state, page: "InterlockKeyStopped" });
  }

  #overview() {
    const signing = {};
    for (const it of this.keys) signing[it.signing] = (signing[it.signing] ?? 0) + 1;
    return { ...this.overview, keys: { total: this.keys.length, states: { active: this.keys.length }, signing } };
  }

  #keys(query) {
    const [text, name, page] = [query.get("text") ?? "", query.get("name"), Number(query.get("page"))];
    const total = this.keys.length;
    if (this.groups.length > 0 && !text && !name && !query.get("group")) return { total, matching: total, page, pages: 1, groups: this.groups, keys: [] };
    const matching = this.keys
      .filter((it) => (name ? it.name === name : it.name.includes(text) || it.id.startsWith(text)))
      .filter((it) => query.get("troubled") !== "1" || it.severity !== "well")
      .sort((one, other) => one.severity.localeCompare(other.severity));
    const keys = matching.slice(page * PAGE_KEYS, (page + 1) * PAGE_KEYS);
    return { total, matching: matching.length, page, pages: Math.ceil(matching.length / PAGE_KEYS), groups: [], keys };
  }

  async #serve(nodeUrl, request, response) {
    if (this.isDown) return response.destroy();
    const { pathname, searchParams } = new URL(request.url, this.url);
    if (pathname === "/page/overview") return response.end(JSON.stringify(this.#overview()));
    if (pathname === "/page/keys") return response.end(JSON.stringify(this.#keys(searchParams)));
    const answer = await fetch(nodeUrl + pathname);
    const body = await answer.bytes();
    response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(body);
  }
}
