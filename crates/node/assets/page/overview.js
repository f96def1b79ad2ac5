// Everything but the keys.
import { ago, chip, clock, el, fill, known, lasting, plain, table } from "./dom.js";

const VERDICTS = {
  critical: "Action needed now",
  warning: "Action needed soon",
  unknown: "Incomplete information",
  well: "Healthy",
};

/** Colour never says anything alone. */
const WORDS = { critical: "now", warning: "soon", unknown: "unknown", advice: "advice", well: "healthy" };

const at = (id) => document.getElementById(id);

export function showOverview(seen) {
  showVerdict(seen);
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

function concernLine({ severity, about, text, lasted_ms: lasted, page }) {
  const since = lasted >= 1000 ? `for ${lasting(lasted)}; ` : "";
  const help = el("a", "", "what to do");
  help.href = `/page/help/${page}`;
  help.title = page;
  return el("li", "", chip(severity, WORDS[severity]), el("b", "", about), `: ${text}`, el("span", "line small soft", since, help));
}

/** Each problem that follows from another one stands below it. */
function causeLines(concerns) {
  const causeOf = (effect) => concerns.find((it) => it.kind === effect.cause?.kind && it.about === effect.cause.about) ?? effect;
  return [...new Set(concerns.map(causeOf))].map((cause) => {
    const all = concerns.filter((it) => causeOf(it) === cause);
    const line = concernLine({ ...cause, severity: all[0].severity });
    line.append(...all.filter((it) => it !== cause).map((it) => el("span", "effect small", `so ${it.about}: ${it.text}`)));
    return line;
  });
}

function showVerdict({ severity, concerns, more_concerns: more, advice, more_advice: moreAdvice, keys, cluster }) {
  const place = at("verdict");
  place.className = severity;
  const isIdle = severity === "well" && keys.idle > 0;
  place.querySelector("h2").textContent = isIdle ? "No problems, but some keys are idle" : VERDICTS[severity];
  const lines = causeLines(concerns);
  if (more > 0) lines.push(el("li", "", `and ${plain(more)} more`));
  if (cluster.leader !== null && concerns.some((concern) => concern.severity === "unknown")) {
    lines.push(el("li", "", `Only the leader knows all signers. Open the status page of node ${cluster.leader}.`));
  }
  if (severity === "well") {
    const idle = keys.idle === 0 ? "" : `, and ${plain(keys.idle)} of them idle`;
    const reserve = `${plain(cluster.failures_survivable)} more of its voters may fail`;
    lines.push(el("li", "", `${plain(keys.states.active)} of ${plain(keys.total)} keys are active${idle}. Node ${cluster.leader} leads the cluster; ${reserve}.`));
  }
  lines.push(...advice.map(concernLine));
  if (moreAdvice > 0) lines.push(el("li", "", `and ${plain(moreAdvice)} more`));
  fill(place.querySelector("ul"), ...lines);
  document.title = severity === "well" ? "Interlock" : `${VERDICTS[severity]}: Interlock`;
}

function showWhere({ node, cluster }) {
  const role = node.leads ? "leader" : cluster.leader === null ? "no leader known" : `leader is node ${cluster.leader}`;
  const region = node.region ? ` in ${node.region}` : "";
  at("where").textContent = `node ${node.id}${region}, ${role}; cluster ${cluster.id.slice(0, 8)}, term ${cluster.term}`;
}

function showAnnouncements({ announcements }) {
  const columns = [
    ["Work on", (work) => work.about, ""],
    ["Reason", (work) => work.reason, ""],
    ["At height", (work) => (work.height === null ? "any" : plain(work.height)), "number"],
    ["Until", (work) => (work.until_ms === null ? "waits for its height" : clock(work.until_ms)), "small"],
  ];
  fill(at("announcements"), table(columns, announcements, "none"));
}

function showMoves({ moves, node }) {
  fill(at("moves"), ...(moves.length ? moves.map((move) => moveLine(move, node.now_ms)) : [el("li", "soft", "none recorded on this node")]));
}

function moveLine(move, nowMs) {
  const gap = gapOf(move);
  const first = el("p", "",
    el("b", "", move.key), ": ", move.from ?? "none", el("span", "arrow", " \u2192 "), move.to ?? "none",
    " ", move.by_itself ? chip("warning", "automatic") : null, " ", gap.node);
  const second = el("p", "small soft", `${clock(move.at_ms)} (${ago(move.at_ms, nowMs) ?? "unknown"}), lease epoch ${move.epoch}: ${move.why}`);
  return el("li", gap.severity, first, second);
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
  fill(at("members"), table(columns, members, node.leads ? "none" : "unknown"));
}

function ends(seconds) {
  return seconds <= 0 ? chip("critical", "expired") : `${lasting(seconds * 1000)} left`;
}

function showSigners({ signers, more_signers: more }) {
  const state = (signer) => {
    if (signer.closed) return chip("critical", "disconnected");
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
  fill(at("signers"), table(columns, signers, "no signer is connected to this node"), ...rest);
}

function showAlarms({ alarms, more_alarms: more, cluster }) {
  if (alarms === null) {
    const who = cluster.leader === null ? "no leader known, and only the leader has alarms" : `open the status page of node ${cluster.leader}, the leader`;
    fill(at("alarms"), el("p", "soft", `Unknown: ${who}.`));
    return;
  }
  const columns = [
    ["Key", (alarm) => alarm.key, ""],
    ["Description", (alarm) => alarm.text, "critical"],
    ["For", (alarm) => lasting(alarm.for_ms), "number"],
  ];
  const rest = more > 0 ? [el("p", "critical", `and ${plain(more)} more`)] : [];
  fill(at("alarms"), table(columns, alarms, "none"), ...rest);
}

function showRefusals({ refusals, node }) {
  const columns = [
    ["Rule", (refused) => `R${refused.rule} ${refused.name}`, ""],
    ["Count", (refused) => plain(refused.count), "number"],
    ["Last", (refused) => known(ago(refused.last_at_ms, node.now_ms)), "number"],
    ["Key", (refused) => refused.last_key, ""],
    ["Last refused request", (refused) => refused.last_text, "small"],
  ];
  fill(at("refusals"), table(columns, refusals, "none recorded on this node"));
}

function showChanges({ changes, node }) {
  const columns = [
    ["When", (change) => el("span", "", clock(change.at_ms), " ", el("span", "soft", ago(change.at_ms, node.now_ms) ?? "")), "small"],
    ["Key", (change) => change.key, ""],
    ["Description", (change) => change.text, "small"],
  ];
  fill(at("changes"), table(columns, changes, "none recorded on this node"));
}

function showFoot({ node, cluster, told_from_log_index: from, lost_some: lost }) {
  const told = from === null ? "no events yet" : `events from log index ${plain(from)}${lost ? ", some are missing" : ""}`;
  const free = node.data_free_bytes === null ? "free space unknown" : `${plain(Math.floor(node.data_free_bytes / 1048576))} MiB free`;
  at("foot").textContent = `Version ${node.version}, rule version ${cluster.rules}, up ${lasting(node.up_ms)}, log index ${plain(node.log_index)}, ${free}; ${told}. Times are from the clock of node ${node.id}.`;
}
