// Everything but the keys.
import { ago, byName, chip, clock, el, fill, keyed, known, lasting, link, plain, table } from "./dom.js";
import { hashOf, keyLink } from "./keys.js";

const VERDICTS = {
  critical: "Action needed now",
  warning: "Action needed soon",
  unknown: "Incomplete information",
  well: "Healthy",
};

/** Colour never says anything alone. */
const WORDS = { critical: "now", warning: "soon", unknown: "unknown", advice: "advice", well: "healthy" };

/** Subjects that a line names. Further ones are counted. */
const NAMED_MAX = 3;

const at = (id) => document.getElementById(id);

/** All but the banner. */
export function showOverview(seen) {
  showWhere(seen);
  showAnnouncements(seen);
  showMoves(seen);
  showMembers(seen);
  showSigners(seen);
  showAlarms(seen);
  showRefusals(seen);
  showChanges(seen);
  showFoot(seen);
}

/** The banner and the title of the tab always agree. */
export function showBanner(severity, title, lines) {
  const place = at("verdict");
  place.className = severity;
  fill(place.querySelector("h2"), title);
  fill(place.querySelector("ul"), ...lines);
  const tab = `${title} \u2013 Interlock`;
  if (document.title !== tab) document.title = tab;
}

export function showVerdict(seen) {
  const { severity, concerns, cluster, keys } = seen;
  const lines = causeLines([...concerns, ...seen.counted_concerns], seen.announcements);
  if (cluster.leader !== null && concerns.some((concern) => concern.severity === "unknown")) {
    lines.push(el("li", "", `Only the leader knows all signers. Open the status page of node ${cluster.leader}.`));
  }
  if (severity === "well") {
    lines.push(el("li", "", `Node ${cluster.leader} leads the cluster; ${plain(cluster.failures_survivable)} more of its voters may fail.`));
  }
  lines.push(...causeLines([...seen.advice, ...seen.counted_advice], []));
  const verdict = severity === "well" && keys.signing.idle > 0 ? "No problems" : VERDICTS[severity];
  showBanner(severity, `${signingText(keys.signing)}. ${verdict}`, lines);
}

/** Retired keys do not count. */
function signingText({ signs = 0, stopped = 0, idle = 0, unknown = 0 }) {
  const total = signs + stopped + idle + unknown;
  if (total === 0) return "No keys";
  const all = total === 1 ? "1 key" : `${plain(total)} keys`;
  const others = (...parts) => parts.filter(([count]) => count > 0).map(([count, words]) => `, ${plain(count)} ${words}`).join("");
  if (signs === 0 && unknown > 0) return `Unknown how many of ${all} sign${others([stopped, "cannot sign"], [idle, "idle"])}`;
  const verb = signs === 1 || total === 1 ? "signs" : "sign";
  return `${plain(signs)} of ${all} ${verb}${others([stopped, "cannot sign"], [idle, "idle"], [unknown, "unknown"])}`;
}

/** One line for each cause, or for causes that are alike. What follows from it stands below, one line for each kind. */
function causeLines(concerns, announcements) {
  const parentOf = (effect) => concerns.find((it) => it.kind === effect.cause?.kind && it.about === effect.cause.about);
  // A follower adds the problems of the leader to its own. So a cause can have a cause itself.
  const causeOf = (effect) => {
    const chain = [effect];
    for (let next = parentOf(effect); next; next = parentOf(next)) {
      if (chain.includes(next)) return effect;
      chain.push(next);
    }
    return chain.at(-1);
  };
  const lineOf = (cause) => JSON.stringify([cause.kind, cause.severity, textOf(cause), workOn(cause, announcements)]);
  const lines = Map.groupBy(concerns, (concern) => lineOf(causeOf(concern)));
  return [...lines.values()].map((all) => {
    const causes = all.filter((it) => causeOf(it) === it);
    const effects = Map.groupBy(all.filter((it) => causeOf(it) !== it), (it) => it.kind);
    const [cause] = causes;
    const lasted = Math.min(...causes.map((it) => it.lasted_ms ?? 0));
    const help = link(`/page/help/${cause.page}`, "", "what to do");
    help.title = cause.page;
    const { severity } = all[0];
    return keyed(`${cause.kind} ${cause.about}`, el("li", "",
      chip(severity, WORDS[severity]), el("b", "", ...subjects(causes, NAMED_MAX)), `: ${textOf(cause)} `,
      el("span", "line small soft", lasted >= 1000 ? `for ${lasting(lasted)}; ` : "", help),
      ...workOn(cause, announcements).map((reason) => keyed("work", el("span", "effect small", `announced work: ${reason}`))),
      ...[...effects].map(([kind, same]) => keyed(kind, el("span", "effect small", "so ", ...subjects(same, 1), `: ${same[0].text}`)))));
  });
}

/** The state of a stopped key has the operator's reason. */
function textOf(concern) {
  return concern.differs ? "the same kind of problem" : (concern.key_state ?? concern.text);
}

/** The reasons of the announced work that is in force for the subject of a problem. */
function workOn({ about, count }, announcements) {
  const covers = (work) => (work.about === "all keys" ? /^(key|signer) /.test(about) : work.about === about && count === 1);
  return announcements.filter((work) => work.until_ms !== null && covers(work)).map((work) => work.reason);
}

/** Names the first subjects, and counts the others. One concern can stand for many. */
function subjects(concerns, namedMax) {
  const named = concerns.map((it) => it.about).sort(byName).filter((about) => !/^\d+ more keys?$/.test(about)).slice(0, namedMax);
  const more = concerns.reduce((sum, it) => sum + it.count, 0) - named.length;
  const parts = named.flatMap((about) => [", ", about.startsWith("key ") ? keyLink(about.slice(4), about) : about]).slice(1);
  if (more === 0) return parts;
  const areKeys = named.every((about) => about.startsWith("key "));
  const rest = areKeys ? link(hashOf({ troubled: true }), "", `${plain(more)} more ${more === 1 ? "key" : "keys"}`) : `${plain(more)} more`;
  return named.length === 0 ? [rest] : [...parts, " and ", rest];
}

function showWhere({ node, cluster }) {
  const role = node.leads ? "leader" : cluster.leader === null ? "no leader known" : `leader is node ${cluster.leader}`;
  const region = node.region ? ` in ${node.region}` : "";
  fill(at("where"), `node ${node.id}${region}, ${role}; cluster ${cluster.id.slice(0, 8)}, term ${cluster.term}`);
}

function showAnnouncements({ announcements }) {
  const columns = [
    ["Work on", (work) => work.about, ""],
    ["Reason", (work) => work.reason, ""],
    ["At height", (work) => (work.height === null ? "any" : plain(work.height)), "number"],
    ["Until", (work) => (work.until_ms === null ? "waits for its height" : clock(work.until_ms)), "small"],
  ];
  fill(at("announcements"), table(columns, announcements, "none", (work) => `${work.about} ${work.reason}`));
}

function showMoves({ moves, node }) {
  fill(at("moves"), ...(moves.length ? moves.map((move) => moveLine(move, node.now_ms)) : [el("li", "soft", "none recorded on this node")]));
}

function moveLine(move, nowMs) {
  const gap = gapOf(move);
  const first = el("p", "",
    el("b", "", keyLink(move.key)), ": ", move.from ?? "none", el("span", "arrow", " \u2192 "), move.to ?? "none",
    " ", move.by_itself ? chip("warning", "automatic") : null, " ", gap.node);
  const second = el("p", "small soft", `${clock(move.at_ms)} (${ago(move.at_ms, nowMs) ?? "unknown"}), lease epoch ${move.epoch}: ${move.why}`);
  return keyed(`${move.log_index} ${move.item}`, el("li", gap.severity, first, second));
}

/** Time without a signature, if it is known. */
function gapOf(move) {
  if (move.to === null) return { severity: "", node: null };
  // This need not be a problem: a key can be idle, and an identity lease has no approvals.
  if (move.waiting) return { severity: move.by_itself ? "warning" : "", node: el("span", "small soft", "no approval since") };
  if (move.last_before_ms !== null && move.first_after_ms !== null) {
    const ms = Math.max(0, move.first_after_ms - move.last_before_ms);
    return { severity: move.by_itself ? "warning" : "", node: chip(ms > 5000 ? "warning" : "unknown", `${lasting(ms)} without a signature`) };
  }
  return { severity: move.by_itself ? "warning" : "", node: null };
}

function problemChip({ severity, text }) {
  return chip(severity, text);
}

function showMembers({ members, cluster, node }) {
  const state = (member) => {
    if (member.problem) return problemChip(member.problem);
    if (member.leads) return chip("well", "leader");
    return chip("well", member.this_node ? "this node" : "answers");
  };
  const behind = (member) => {
    if (member.behind_entries !== null) return plain(member.behind_entries);
    if (member.leads) return "0";
    return el("span", "soft", cluster.leader === null ? "unknown: no leader" : `see node ${cluster.leader}`);
  };
  const trip = (member) => (member.this_node ? "none" : known(member.round_trip_us, (us) => `${(us / 1000).toFixed(1)} ms`));
  const heard = (member) => (member.this_node ? "this node" : known(member.answered_ms_ago, (ms) => `${lasting(ms)} ago`));
  const columns = [
    ["Node", (member) => `${member.id}${member.voter ? "" : " (learner)"}`, "number"],
    ["State", state, ""],
    ["Region", (member) => known(member.region), ""],
    ["Last answer", heard, "number"],
    ["Round trip", trip, "number"],
    ["Entries behind", behind, "number"],
    ["Peer address", (member) => member.peer_address, "small"],
  ];
  fill(at("members"), table(columns, members, node.leads ? "none" : "unknown", (member) => member.id));
}

function ends(seconds) {
  return seconds <= 0 ? chip("critical", "expired") : `${lasting(seconds * 1000)} left`;
}

function showSigners({ signers, more_signers: more }) {
  const nameOf = (process) => process.name.split("/")[0];
  const running = new Set(signers.filter((it) => !it.closed).map(nameOf));
  const state = (signer) => {
    // The session of an ended process stays in the list for some time. It is no problem if its successor runs.
    if (signer.closed && running.has(nameOf(signer))) return chip("unknown", "replaced");
    if (signer.closed) return chip(signer.problem?.severity ?? "unknown", "disconnected");
    return signer.problem ? problemChip(signer.problem) : chip("well", "connected");
  };
  const columns = [
    ["Signer", (signer) => signer.name, ""],
    ["State", state, ""],
    ["Last heartbeat", (signer) => `${lasting(signer.silent_ms)} ago`, "number"],
    ["Region", (signer) => known(signer.region || null), ""],
    ["Certificate", (signer) => known(signer.certificate_expires_in_seconds, ends), "number"],
    ["Keys", (signer) => plain(signer.keys), "number"],
  ];
  const rest = more > 0 ? [el("p", "soft", `and ${plain(more)} more`)] : [];
  fill(at("signers"), table(columns, signers, "no signer is connected to this node", (signer) => signer.name), ...rest);
}

function showAlarms({ alarms, more_alarms: more, cluster }) {
  if (alarms === null) {
    const who = cluster.leader === null ? "no leader known, and only the leader has alarms" : `open the status page of node ${cluster.leader}, the leader`;
    fill(at("alarms"), el("p", "soft", `Unknown: ${who}.`));
    return;
  }
  const columns = [
    ["Key", (alarm) => keyLink(alarm.key), ""],
    ["Description", (alarm) => alarm.text, "critical"],
    ["For", (alarm) => lasting(alarm.for_ms), "number"],
  ];
  const rest = more > 0 ? [el("p", "critical", `and ${plain(more)} more`)] : [];
  fill(at("alarms"), table(columns, alarms, "none", (alarm) => alarm.key), ...rest);
}

function showRefusals({ refusals, node }) {
  const columns = [
    ["Rule", (refused) => `R${refused.rule} ${refused.name}`, ""],
    ["Count", (refused) => plain(refused.count), "number"],
    ["Last", (refused) => known(ago(refused.last_at_ms, node.now_ms)), "number"],
    ["Key", (refused) => refused.last_key, ""],
    ["Last refused request", (refused) => refused.last_text, "small"],
  ];
  fill(at("refusals"), table(columns, refusals, "none recorded on this node", (refused) => refused.rule));
}

function showChanges({ changes, node }) {
  // Each text ends with the rule that accepted the change. That says nothing new, because refusals are not listed here.
  const description = (change) => change.text.replace(/: R\d+ \w+$/, "");
  const columns = [
    ["When", (change) => el("span", "", clock(change.at_ms), " ", el("span", "soft", ago(change.at_ms, node.now_ms) ?? "")), "small"],
    ["Key", (change) => change.key, ""],
    ["Description", description, "small"],
  ];
  fill(at("changes"), table(columns, changes, "none recorded on this node", (change) => `${change.log_index} ${change.item}`));
}

function showFoot({ node, cluster, told_from_log_index: from, lost_some: lost }) {
  const told = from === null ? "no events yet" : `events from log index ${plain(from)}${lost ? ", some are missing" : ""}`;
  const free = node.data_free_bytes === null ? "free space unknown" : `${plain(Math.floor(node.data_free_bytes / 1048576))} MiB free`;
  const version = `Version ${node.version}, rule version ${cluster.rules}`;
  fill(at("foot"), version, `, up ${lasting(node.up_ms)}, log index ${plain(node.log_index)}, ${free}; ${told}. Times are from the clock of node ${node.id}.`);
}
