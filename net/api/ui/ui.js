// SPDX-License-Identifier: MIT
//
// Events change `view`. load() fetches what `view` needs into `data`. draw() shows both.
// Any member of the cluster chooses its own names, so names only ever become text nodes.

const REGISTRY_GROUP = "registry-group";
const POLL_MS = 1000;
const TIMEOUT_MS = 5000;
const DIGESTS_AGE_MS_MAX = 25000; // older digests are not compared
const CHART_MS = 60000;
const COLORS_COUNT = 10;
const SHARE_MIN = 0.004; // a thinner arc cannot be seen, so such members share one
const ROWS_FIRST = 8; // of a list, before "Show more"
const ROWS_MORE = 100;
const PROBLEM_GROUPS_MAX = 20; // each takes a request when it changes
const HISTORY_MAX = 100; // changes in one request
const RUN_MAX = 3; // more equal changes in a row are shown as one
const ZONE_IDS_MAX = 4; // they fit on the line of their zone
const KEYS_MAX = 1000;
const SAMPLE_KEYS = Array.from({ length: KEYS_MAX }, (_, i) => `user-${i + 1}`);

// In the order in which members are listed.
const STATES = {
  panic: { tone: "bad", label: "unhealthy", hint: "panic mode: too few are healthy, so these keep their keys" },
  unhealthy: { tone: "bad", hint: "no keys until the check passes" },
  failed: { tone: "bad", hint: "no keys" },
  drained: { tone: "warn", hint: "by an operator: no keys" },
  draining: { tone: "warn", hint: "runs, and has no keys" },
  joining: { tone: "warn", hint: "waits for its first keys" },
  leaving: { tone: "warn", hint: "still has keys" },
  alive: { tone: "good" },
  left: { tone: "", hint: "no keys" },
};

const isJoining = ({ reason, meta }) => reason === "draining" && meta["exclusive-handover"] === "joining";

// The entry of STATES under which a member is shown.
function sectionOf(member) {
  const { state, health, in_ring, reason } = member;
  if (isJoining(member)) return "joining";
  if (state === "draining" && reason === "drained") return "drained";
  if (health === "healthy" || !["alive", "leaving"].includes(state)) return state;
  return in_ring ? "panic" : "unhealthy";
}

const hasDeparted = ({ state }) => state === "failed" || state === "left";

// By a member's `handover_problem`. In the list of groups, the same names count those members.
const HANDOVER_PROBLEMS = {
  keys_lost: { label: "keys lost", title: "Keys were lost", wayOut: "See the member's log, and restore the data if you keep it elsewhere." },
  stuck_move: {
    label: "stuck move", title: "A move is stuck",
    wayOut: "Do not stop the keys' holder. Repair the cause, undrain the holder, pin the keys to it, or drain the receiver.",
  },
  cannot_receive: { label: "cannot join", title: "Cannot receive keys", wayOut: "Repair the cause, or stop this member. Keep the others running." },
};
const HANDOVER_LABEL = /^exclusive-(handover|problem|secret|version)=/;
const hasHandoverProblem = (member) => Boolean(member.handover_problem);
const handoverProblemsOf = (group) => Object.keys(HANDOVER_PROBLEMS).filter((kind) => group[kind]);

// The reasons of the history: [text, tone].
const CHANGES = {
  joining: ["is joining"], registered: ["joined"], replaced: ["was replaced"], updated: ["changed its weight, zone or hash key"],
  check_failed: ["is unhealthy", "bad"], check_passed: ["passed its first check"], recovered: ["is healthy"],
  panic: ["keeps its keys in panic mode", "bad"], panic_ended: ["is out of panic mode"],
  draining: ["is draining"], drained: ["was drained", "warn"], undrained: ["was undrained"],
  weight_set: ["got a weight from an operator"], weight_lifted: ["has its own weight again"],
  pinned: ["got a pinned key"], unpinned: ["lost a pinned key"], gave: ["gave keys away"], took_back: ["took keys back"],
  rebalancing_off: ["Rebalancing was turned off"], rebalancing_on: ["Rebalancing was turned on"],
  stopped: ["stopped"], crashed: ["crashed", "bad"], expired: ["expired", "bad"], removed: ["was removed"],
  unreachable: ["became unreachable", "bad"],
  placement_changed: ["The placement changed"], registry_restarted: ["The ring changed while this registry was down"],
};

const CLUSTER_STATES = {
  current: ["good", "current", ""],
  alone: ["warn", "alone", "This registry has no majority of the registries. You see only the members that reach it."],
  stale: ["warn", "stale", "This registry is not synchronized with the cluster. Members may be missing, or listed although they are gone."],
  unavailable: ["bad", "unavailable", "This registry has not joined the others yet, and answers no lookups. Open another one."],
};

const view = {
  group: "",
  asksForToken: false,
  member: "", // only this one is shown, with its history
  wantsAll: false, // also the members that departed earlier
  without: null, // the id of the member whose removal is simulated
  write: null, // the subject of the dialog
  rows: new Map(), // name of a list -> number of rows to show
};

// An answer may be an error: then it has a `message`.
// `status` and `digests` stay null without the grant monitor.
const noData = () => ({
  status: null, catalog: null, changes: null, digests: null,
  group: null, ring: null, answer: null, preview: null, history: null, hot: null,
  marks: [],
  problems: new Map(), // name of a group -> its unhealthy and failed members
  clockOffset: 0, // the registry's time minus the browser's, in ms
  colors: new Map(), // id -> number
  traffic: [],
  offlineSince: null,
  refusal: null, // why the registry shows nothing to this token
});
const data = noData();
const token = () => sessionStorage.getItem("regfast-token");

// ---- elements ----

const $ = (id) => document.getElementById(id);
const present = (children) => children.flat().filter(Boolean);

function build(node, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  node.append(...present(children));
  return node;
}

const html = (tag, attributes, ...children) => build(document.createElement(tag), attributes, children);
const svg = (tag, attributes, ...children) => build(document.createElementNS($("ring").namespaceURI, tag), attributes, children);
const name = (text) => html("bdi", {}, text); // a right-to-left name must not turn the text around it
const bold = (...children) => html("b", {}, ...children);
const note = (...children) => html("p", { class: "note" }, ...children);
const badge = (tone, text) => html("span", { class: `badge ${tone}` }, text);
const row = (main, ...ends) => html("li", {}, html("div", {}, ...main), ...ends);
const color = (id) => `color-${data.colors.get(id) ?? "none"}`;
const dot = (id) => html("span", { class: `dot ${color(id)}` });
const dotted = (id) => [dot(id), name(id)];
const link = (place, ...children) => html("a", { href: `#${new URLSearchParams(place)}` }, ...children);
const memberLink = ({ group, id }) => link({ group, member: id }, name(id));

// Nodes that have not changed stay, so that a selection or a click survives the next poll.
function patch(parent, nodes) {
  nodes.forEach((node, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(node);
    else if (old.cloneNode().isEqualNode(node.cloneNode())) patch(old, [...node.childNodes]);
    else old.replaceWith(node);
  });
  while (parent.childNodes.length > nodes.length) parent.lastChild.remove();
}

function fill(id, ...children) {
  patch($(id), [...html("div", {}, ...children).childNodes]);
}

function button(action, value, text, attributes = {}) {
  return html("button", { id: `${action}:${value}`, "data-action": action, "data-value": value, ...attributes }, text);
}

// The first rows of a list, and a button for the rest.
function firstRows(list, items, toRow) {
  const shown = items.slice(0, view.rows.get(list) ?? ROWS_FIRST);
  const rest = items.length - shown.length;
  const toggle = rest > 0 ? button("more", list, `Show more (${rest})`)
    : button("fewer", list, "Show fewer", { id: `more:${list}` });
  return [...shown.map(toRow), items.length > ROWS_FIRST && html("li", {}, toggle)];
}

// ---- numbers ----

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format;
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const percent = (part) => `${part > 0 && part < 0.01 ? (part * 100).toPrecision(2) : (part * 100).toFixed(1)}%`;

function latency(ns) {
  const [size, unit] = [[1e9, "s"], [1e6, "ms"], [1e3, "µs"]].find(([size]) => ns >= size) ?? [1, "ns"];
  return `${Number((ns / size).toPrecision(2))} ${unit}`;
}

function duration(ms) {
  const [size, unit] = [[864e5, "d"], [36e5, "h"], [6e4, "min"]].find(([size]) => ms >= size) ?? [1e3, "s"];
  return `${Math.floor(ms / size)} ${unit}`;
}

const age = (time) => `${duration(Math.max(0, Date.now() + data.clockOffset - Date.parse(time)))} ago`.replaceAll(" ", "\u00a0");
const ago = (time) => html("time", { class: "note", datetime: time, title: new Date(time).toLocaleString() }, age(time));
const naturally = new Intl.Collator("en", { numeric: true }).compare; // web-2 before web-10
const newestFirst = (a, b) => Date.parse(b.since) - Date.parse(a.since) || naturally(a.id, b.id);
const inOrder = (a, b) => hasDeparted(a) ? newestFirst(a, b) : naturally(a.id, b.id);

// `buckets` are [upper bound, count], in ascending order.
function quantile(buckets, part) {
  let rest = part * buckets.reduce((sum, [, count]) => sum + count, 0);
  return buckets.find(([, count]) => count > 0 && (rest -= count) <= 0)?.[0] ?? 0;
}

// ---- asking the registry ----

// Addresses are relative, so that the page also works below a proxy's prefix.
// Throws if the registry does not answer.
async function ask(parts, query = "", body = undefined, method = body ? "POST" : "GET") {
  if (parts.some((part) => part === "." || part === "..")) {
    return { message: "A browser cannot ask for “.” or “..”. Use the command regfast." };
  }
  const headers = { ...token() && { authorization: `Bearer ${token()}` }, ...body && { "content-type": "application/json" } };
  const response = await fetch(`v1/${parts.map(encodeURIComponent).join("/")}${query}`,
    { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS), method, headers, ...body && { body: JSON.stringify(body) } });
  return response.json();
}

// Keeps `old` while its inputs stay the same: an open page should add no lookups of its own.
async function renew(old, inputs, fetchNew) {
  const stamp = JSON.stringify(inputs);
  return old?.stamp === stamp && old.code !== "unavailable" ? old : { ...await fetchNew(), stamp };
}

function recordTraffic(before, now) {
  if (before?.instance !== now.instance || now.uptime_ms - before.uptime_ms > CHART_MS) {
    data.traffic = [];
    return;
  }
  const earlier = new Map(before.latency_ns);
  const buckets = now.latency_ns.map(([bound, count]) => [bound, count - (earlier.get(bound) ?? 0)]);
  data.traffic = data.traffic.filter((point) => now.uptime_ms - point.ms <= CHART_MS);
  data.traffic.push({
    ms: now.uptime_ms,
    rate: Math.round((now.lookups - before.lookups) * 1000 / Math.max(1, now.uptime_ms - before.uptime_ms)),
    median: quantile(buckets, 0.5),
    p99: quantile(buckets, 0.99),
  });
}

const isRefusal = ({ code }) => code === "unauthenticated" || code === "permission_denied";

const groups = () => data.catalog?.groups ?? [];
const isDown = (group) => group.panic
  || (!group.in_ring && (group.unhealthy + group.failed > 0 || drains().some((drain) => drain.group === group.name)));
const isTroubled = (group) => isDown(group) || group.unhealthy + group.failed > 0 || handoverProblemsOf(group).length > 0;

function sortGroups() {
  const rankOf = (group) =>
    [isDown(group), handoverProblemsOf(group).length, group.unhealthy, group.failed, group.name !== REGISTRY_GROUP, true].findIndex(Boolean);
  const ranks = new Map(groups().map((group) => [group, rankOf(group)]));
  groups().sort((a, b) => ranks.get(a) - ranks.get(b) || naturally(a.name, b.name));
}

async function loadProblems() {
  const troubled = groups().filter(isTroubled).slice(0, PROBLEM_GROUPS_MAX);
  data.problems = new Map(await Promise.all(troubled.map(async ({ name, version }) =>
    [name, await renew(data.problems.get(name), [version], () => ask(["groups", name], "?state=unhealthy,failed"))])));
}

async function loadRegistry() {
  const [marks, ...answers] = await Promise.all([ask(["marks"]), ask(["history"], `?limit=${HISTORY_MAX}`), ask(["status"]), ask(["registries"])]);
  const failure = answers.find((answer) => answer.message && !isRefusal(answer));
  if (failure) throw new Error(failure.message);
  if (isRefusal(answers[0])) return Object.assign(data, noData(), { refusal: answers[0] });
  const [{ changes, now }, status, digests] = answers.map((answer) => isRefusal(answer) ? null : answer);
  const clockOffset = Date.parse(now) - Date.now();
  const catalog = await renew(status && data.catalog, [status?.version], () => ask(["groups"]));
  if (status) recordTraffic(data.status, status);
  Object.assign(data, { status, changes, digests, catalog, clockOffset, marks: marks.marks ?? [], offlineSince: null, refusal: null });
  sortGroups();
  await loadProblems();
}

const clusterState = () => data.status?.cluster_state ?? data.catalog?.cluster_state ?? "unavailable";

// A member keeps its color while others come and go.
function assignColors(ids) {
  const uses = Array(COLORS_COUNT).fill(0);
  data.colors = new Map(ids.map((id) => [id, data.colors.get(id)]));
  for (const number of data.colors.values()) if (number !== undefined) uses[number]++;
  for (const id of ids.filter((id) => data.colors.get(id) === undefined)) {
    const rarest = uses.indexOf(Math.min(...uses));
    data.colors.set(id, rarest);
    uses[rarest]++;
  }
}

async function askMoves(group, id, ownKeys) {
  const lines = ownKeys.split("\n").filter(Boolean);
  const keys = lines.length ? lines.slice(0, KEYS_MAX) : SAMPLE_KEYS;
  const [before, after] = await Promise.all(
    ["", `&without=${encodeURIComponent(id)}`].map((query) => ask(["match", group], `?simulate=true${query}`, { keys })));
  if (before.message || after.message) return { id, ...(before.message ? before : after) };
  const moves = keys.map((key, i) => ({ key, to: after.owners[i].id })).filter(({ to }, i) => to !== before.owners[i].id);
  const source = !lines.length ? `${keys.length} sample keys`
    : `your ${lines.length > KEYS_MAX ? "first " : ""}${counted(keys.length, "key")}`;
  return { id, moves, source };
}

const owners = () => (data.group?.members ?? []).filter((member) => member.in_ring);

async function loadGroup() {
  view.group ||= groups().find((group) => group.name !== REGISTRY_GROUP)?.name ?? "";
  const { group: chosen, member, without } = view;
  const wantsAll = view.wantsAll || Boolean(member);
  const [key, ownKeys] = [$("key").value, $("own-keys").value];
  const inputs = [chosen, clusterState(), groups().find((group) => group.name === chosen)?.version];
  const [group, history, ring, answer, preview, hot] = await Promise.all(!chosen ? [] : [
    renew(data.group, [inputs, wantsAll], async () => ({ ...await ask(["groups", chosen], `?shares=true&all=${wantsAll}`), name: chosen })),
    renew(data.history, [inputs, member, data.changes[0]], // the history may follow the version by a moment
      () => ask(["groups", chosen, "history"], `?${new URLSearchParams({ limit: HISTORY_MAX, id: member })}`)),
    renew(data.ring, inputs, () => ask(["ring", chosen])),
    key && renew(data.answer, [inputs, key], () => ask(["explain", chosen, key])),
    without && renew(data.preview, [inputs, without, ownKeys], () => askMoves(chosen, without, ownKeys)),
    ask(["groups", chosen, "hot"], key && data.status ? `?${new URLSearchParams({ key })}` : ""),
  ]);
  Object.assign(data, { group, history, ring, answer, preview, hot });
  assignColors(owners().map((member) => member.id));
  if (!data.colors.has(view.without)) view.without = null;
  if (preview?.id !== view.without) data.preview = null;
}

// Loads run one after the other, so that an old answer never replaces a newer one.
let loads = Promise.resolve();

function load(isPoll) {
  const run = async () => {
    try {
      if (isPoll) await loadRegistry();
      if (!data.offlineSince && data.catalog) await loadGroup();
    } catch (error) {
      console.warn(error);
      data.offlineSince ??= new Date();
    }
    if (data.offlineSince) {
      data.answer = $("key").value && { message: "The registry does not answer." };
      data.preview = null;
    }
    draw();
  };
  loads = loads.then(run).catch(reportError);
  return loads;
}

// ---- the ring ----

// `position` runs from 0 to 1, clockwise from the top.
function point(position, radius) {
  const angle = 2 * Math.PI * position;
  return [radius * Math.sin(angle), -radius * Math.cos(angle)].map((value) => value.toFixed(2));
}

// In two halves, because one SVG arc cannot be a whole circle.
function arc(from, to, radius) {
  const half = (end) => `A${radius},${radius} 0 0 1 ${point(end, radius)}`;
  return `M${point(from, radius)}${half((from + to) / 2)}${half(to)}`;
}

// These placements count the points of all members again when one goes.
const recounts = () => /^(ketama|ring_hash)(:|$)/.test(data.group.placement);
const passesToNext = () => !recounts() && !/^haproxy/.test(data.group.placement);

function placeMarks(out) {
  return (data.ring.samples ?? []).map(([owner, next], i, all) => {
    const moves = owner === out?.id;
    const position = i / all.length;
    return svg("path", {
      class: `sample ${color(moves && passesToNext() ? next : owner)} ${out && !moves ? "faint" : ""}`,
      d: `M${point(position, 126)}L${point(position, moves ? 154 : 146)}`,
    });
  });
}

const isThin = (member) => member.share < SHARE_MIN;

function shareArcs(out) {
  let end = 0;
  const next = (share, style, title) => {
    const gap = share < 1 ? Math.min(0.002, share / 8) : 0;
    const d = arc(end + gap, (end += share) - gap, 100);
    return svg("path", { class: `share ${style}`, d }, svg("title", {}, `${title}: ${percent(share)}`));
  };
  const arcs = owners().filter((member) => !isThin(member) || member === out)
    .map(({ id, share }) => next(share, `${color(id)} ${out && id !== out.id ? "faint" : ""}`, id));
  const rest = owners().length - arcs.length;
  if (rest || !arcs.length) arcs.push(next(1 - end, "color-none", rest ? counted(rest, "member") : "no owner"));
  return arcs;
}

function drawCaption(out) {
  const shares = owners().filter(isThin).map((member) => member.share).sort((a, b) => a - b);
  fill("caption",
    note(out ? "Outside: long marks would get a new owner." : "Outside: who owns each position on the ring."),
    note("Inside: each member’s share of all keys."),
    shares.length && note(`Gray: ${counted(shares.length, "small share")}, from ${percent(shares[0])} to ${percent(shares.at(-1))}.`),
    data.answer?.owner && note("The dot is your key."));
}

function keyPin({ position, owner, next }, out) {
  const [cx, cy] = point(position, 136);
  return [
    svg("circle", { class: "halo", cx, cy, r: out ? 20 : 15 }),
    svg("circle", { class: `pin ${color(owner.id === out?.id ? next?.id : owner.id)}`, cx, cy, r: 10 },
      svg("title", {}, "Your key")),
  ];
}

function drawRing(out) {
  const count = owners().length;
  const [figure, caption] = out ? [percent(out.share), recounts() ? "or more would move" : "of all keys would move"]
    : [`${count}`, count === 1 ? "member has keys" : "members have keys"];
  fill("ring", placeMarks(out), shareArcs(out), data.answer?.owner && keyPin(data.answer, out),
    svg("text", { class: "large", y: 2 }, figure), svg("text", { y: 25 }, caption));
}

// ---- a group ----

function drawAnswer(out) {
  if (!data.answer?.owner) fill("key-actions");
  if (!data.answer?.owner) return fill("answer", data.answer && name(data.answer.message));
  const { owner, next, position, hash } = data.answer;
  const fact = (id, title, value, detail) => html("div", {}, note(title), html("b", { id }, value), note(name(detail)));
  const moves = owner.id === out?.id;
  const hot = data.hot?.keys?.find(({ matches }) => matches);
  const isPinned = Boolean(owner.pins?.includes(hash));
  const pin = /^v2/.test(data.answer.placement) && markButton({ kind: "pin", group: data.group.name, key: $("key").value, id: owner.id }, isPinned, "pin");
  fill("answer",
    fact("owner", moves ? "Owner now" : isPinned ? "Owner, by a pin" : "Owner", dotted(owner.id), owner.addr),
    fact("next", moves && passesToNext() ? "Would move to" : "Next in line", next ? dotted(next.id) : "none", next?.addr ?? "the owner is alone"),
    fact("position", "Position on the ring", percent(position), `hash ${hash}`),
    hot && fact("hot-share", "A hot key", percent(hot.share), `of the lookups; listed as ${hot.hash}`));
  fill("key-actions", pin);
}

const metaTexts = (meta) => Object.entries(meta).map(([key, value]) => `${key}=${value}`);

function cause(member) {
  const reason = isJoining(member) ? "joining" : member.reason.replace("_", " ");
  return member.output ? [reason, ": ", name(member.output)] : [reason];
}

// The limits are those of regfast doctor. The mean is a third of the bar.
const LOAD_LOW = 0.25, LOAD_HIGH = 1.4, LOAD_MAX = 3;
const loadRatio = ({ load, weight, in_ring }) => load && in_ring && data.group.mean_load ? load / weight / data.group.mean_load : 0;
const isBusy = (member) => loadRatio(member) > LOAD_HIGH;

function loadBar(member) {
  const ratio = loadRatio(member);
  if (!ratio) return false;
  const [tone, verdict] = isBusy(member) ? ["bad", "busy"] : ratio < LOAD_LOW ? ["warn", "nearly idle"] : [""];
  return html("p", { class: "line load" },
    svg("svg", { class: tone, viewBox: `0 0 ${LOAD_MAX} 1`, preserveAspectRatio: "none", "aria-hidden": true },
      svg("rect", { width: Math.min(ratio, LOAD_MAX), height: 1 }), svg("path", { d: "M1 0V1" })),
    bold(`${ratio.toFixed(2)}\u00a0×`), verdict && badge(tone, verdict));
}

function loadNote(member) {
  const { load, disabled_points, pins } = member;
  const ratio = loadRatio(member);
  const facts = [load && `load ${compact(load)} a minute${ratio ? `, ${ratio.toFixed(2)} times the mean for its weight` : ""}`,
    disabled_points && "has given keys away", pins && counted(pins.length, "pinned key")].filter(Boolean);
  return facts.length && note(facts.join(" · "));
}

// The labels of the handover are shown in words.
function metaNote(member) {
  const texts = metaTexts(member.meta).filter((text) => !HANDOVER_LABEL.test(text));
  const pendingShare = Number(member.meta["exclusive-handover"]);
  if (pendingShare > 0) texts.push(`${percent(pendingShare)} of all keys to hand over`);
  if (member.meta["exclusive-handover"] === "empty") texts.push("holds no keys");
  if (member.meta["exclusive-secret"] === "none") texts.push("no handover secret");
  return texts.length && html("p", { class: "meta" }, texts.map(name));
}

function handoverNote(member) {
  if (!hasHandoverProblem(member)) return false;
  const { title, wayOut } = HANDOVER_PROBLEMS[member.handover_problem];
  return html("div", { class: "handover" },
    note(html("span", { class: "failed" }, title, " · ", name(member.meta["exclusive-problem"]))), note(wayOut));
}

function memberRow(member) {
  const { id, addr, in_ring, weight, next_weight, marked_weight, share, since, source } = member;
  const next = next_weight === undefined ? "" : `, next\u00a0${next_weight}`;
  const target = { group: data.group.name, id };
  const isDrained = sectionOf(member) === "drained" || hasMark("drain", target.group, id);
  const [text, style] = id === view.without ? ["End simulation", "chosen"] : ["Simulate removal", ""];
  return row([
    bold(dot(id), memberLink(target)), " ", html("span", { class: "note" }, name(addr)),
    note(html("span", { class: STATES[sectionOf(member)].tone === "bad" ? "failed" : "" }, ...cause(member)), ` · ${age(since)} · weight\u00a0${weight}${marked_weight ? " by an operator" : ""}${next} · ${source}`),
    handoverNote(member),
    loadBar(member),
    loadNote(member),
    metaNote(member)],
  html("p", { class: "actions" }, in_ring && [html("span", {}, percent(share)),
    button("simulate", id, text, { class: style, "aria-label": `${text}: ${id}` })],
  view.member && !hasDeparted(member) && markButton({ kind: "weight", ...target, weight: marked_weight ?? weight }, false),
  (isDrained || !hasDeparted(member)) && markButton({ kind: "drain", ...target }, isDrained)));
}

// Each word must occur. One that is a whole pair of some member, such as rack=1, must equal a pair.
function matchingMembers() {
  const members = data.group.members ?? [];
  if (view.member) return members.filter(({ id }) => id === view.member);
  const state = $("members-state").value;
  const textsOf = ({ id, addr, meta }) => [id, addr, ...metaTexts(meta)].map((text) => text.toLowerCase());
  const hasState = (member) => !state || [member.state, ...hasDeparted(member) ? [] : [member.health, member.reason]].includes(state);
  return $("members-filter").value.toLowerCase().split(" ").filter(Boolean).reduce((found, word) => {
    const isPair = word.includes("=") && members.some((member) => textsOf(member).includes(word));
    return found.filter((member) => textsOf(member).some((text) => isPair ? text === word : text.includes(word)));
  }, members.filter(hasState));
}

function drawMembers() {
  const members = matchingMembers();
  const sections = Object.entries(STATES).map(([state, { tone, label, hint }]) => {
    const inState = members.filter((member) => sectionOf(member) === state)
      .sort((a, b) => hasHandoverProblem(b) - hasHandoverProblem(a) || isBusy(b) - isBusy(a) || inOrder(a, b));
    return inState.length && html("div", { id: state },
      html("h3", { class: "line" }, badge(tone, `${inState.length} ${label ?? state}`), html("span", { class: "note" }, hint)),
      html("ul", { class: "rows" }, firstRows(state, inState, memberRow)));
  });
  const omitted = Object.entries(data.group.omitted ?? {}).filter(([, count]) => count).map(([state, count]) => `${count} ${state}`);
  $("filters").hidden = Boolean(view.member);
  fill("members-title", view.member ? ["Member of ", name(data.group.name)] : ["Members of ", name(data.group.name)]);
  const reportsLoad = owners().some(({ load }) => load);
  fill("members-back", view.member ? link({ group: data.group.name }, "All members")
    : reportsLoad && markButton({ kind: "rebalancing_off", group: data.group.name }, hasMark("rebalancing_off", data.group.name)));
  fill("members", members.length ? sections : html("p", { class: "quiet" }, name(data.group.message ?? "No member matches.")),
    omitted.length && !view.member && html("p", { id: "omitted", class: "line note" },
      `Not shown or searched: ${omitted.join(" and ")} earlier.`, button("all", "", "Load them")));
}

function drawZones() {
  const zones = new Map((data.group?.members ?? []).filter(({ state }) => state !== "left").map(({ meta }) => [meta.zone ?? "", []]));
  for (const member of owners()) zones.get(member.meta.zone ?? "").push(member);
  $("zones-card").hidden = Boolean(view.member) || ![...zones.keys()].some(Boolean);
  fill("zones", firstRows("zones", [...zones].sort(([a], [b]) => naturally(a, b)), ([zone, members]) => {
    const ids = members.map(({ id }) => id).sort(naturally);
    const shown = ids.slice(0, ZONE_IDS_MAX).flatMap((id, i) => [i > 0 && ", ", name(id)]);
    return row([bold(zone ? name(zone) : "No zone"), " ", html("span", { class: "note" }, shown, ids.length > ZONE_IDS_MAX && ", …")],
      html("span", { class: ids.length ? "" : "failed" }, `${ids.length}\u00a0in\u00a0ring`),
      html("span", {}, percent(members.reduce((sum, { share }) => sum + share, 0))));
  }));
}

function drawHotKeys() {
  const keys = data.hot?.keys ?? [];
  $("hot-card").hidden = Boolean(view.member) || !keys.length;
  fill("hot", firstRows("hot", keys, ({ hash, owner, share, matches }) =>
    row([html("code", {}, hash), matches && [" ", badge("warn", "your key")]], html("div", {}, dotted(owner)), html("span", {}, percent(share)))));
}

function moveLists({ moves, source }) {
  const heirs = new Map();
  for (const { to } of moves) heirs.set(to, (heirs.get(to) ?? 0) + 1);
  const list = (id, title, items, toRow) =>
    html("div", { id }, html("h3", {}, title), html("ul", { class: "rows" }, firstRows(id, items, toRow)));
  return [
    list("moved", `${moves.length} of ${source} would move`, moves,
      ({ key, to }) => row([name(key)], html("span", { class: "quiet" }, "to"), html("div", {}, dotted(to)))),
    moves.length && list("heirs", "Who would get them", [...heirs].sort((a, b) => b[1] - a[1]),
      ([id, count]) => row(dotted(id), html("span", {}, counted(count, "key")))),
  ];
}

function drawPreview(out) {
  const isAlone = owners().length === 1;
  const hasUnhealthy = data.group.members.some((member) => sectionOf(member) === "unhealthy" && member.failure !== "never_passed");
  fill("preview-title", "Without ", name(out.id));
  fill("preview-summary",
    isAlone && hasUnhealthy ? "The unhealthy members would get all keys: this is the last healthy member."
      : isAlone ? "No key would have an owner: this is the last member with keys."
      : [bold(percent(out.share)), " of all keys would move. ",
        recounts() ? "This placement may also move keys between the other members." : "All other keys would stay."],
    " This is a simulation: the cluster does not change.");
  fill("moves", !isAlone && (data.preview.message ? name(data.preview.message) : moveLists(data.preview)));
}

function drawGroup() {
  const out = owners().find((member) => member.id === data.preview?.id);
  $("welcome").hidden = Boolean(data.group) || clusterState() !== "current";
  $("members-card").hidden = $("history-card").hidden = !data.group;
  $("group").hidden = !data.group || Boolean(view.member && !out);
  $("preview").hidden = !out;
  const registries = token() || !data.status ? location.host : data.status.gossip;
  fill("first-command", ["regfast register", "-group web -id web-1", "-addr 127.0.0.1:8081 -check tcp", `-registries ${registries}`].join(" \\\n  "));
  drawHotKeys();
  drawZones();
  if (!data.group) return;
  fill("group-name", name(data.group.name));
  fill("group-summary", `${counted((data.group.members ?? []).filter((member) => !hasDeparted(member)).length, "running member")} · placement ${data.group.placement ?? data.status?.placement ?? "unknown"}${data.group.fencing_token ? ` · fencing token ${data.group.fencing_token}` : ""}`);
  drawAnswer(out);
  drawRing(out);
  drawCaption(out);
  drawMembers();
  drawHistory();
  if (out) drawPreview(out);
}

// ---- around the group ----

function drawContact() {
  const since = data.offlineSince?.toLocaleTimeString();
  const [tone, text, warning] = !since ? CLUSTER_STATES[clusterState()]
    : ["bad", "no answer", `The registry has not answered since ${since}. You see its last state. The page keeps trying.`];
  document.body.classList.toggle("offline", Boolean(since));
  const isKnown = since || data.catalog;
  const sources = since ? [] : data.status?.sources ?? [];
  const isAway = (source) => source.state !== "current";
  fill("cluster_state", isKnown && badge(tone, text));
  $("sources").hidden = !sources.length;
  fill("sources", ...sources.map((source) =>
    [badge(isAway(source) ? "warn" : "good", `${SOURCES[source.name]}: ${source.state}, ${duration(source.age_ms)} old`), " "]));
  fill("warning", isKnown && [warning, ...sources.filter(isAway).map(sourceWarning)].filter(Boolean).join(" "));
}

const SOURCES = { etcd: "etcd", kubernetes: "Kubernetes", etcd_import: "etcd (imported)" };
const sourceWarning = ({ name, state, error }) =>
  `No contact with ${SOURCES[name]}${error && ` (${error})`}. ${state === "stale" ? "You see its last members." : "Its groups may be missing."}`;

function groupLink(group) {
  const drained = drains().filter((drain) => drain.group === group.name).length;
  const faults = [isDown(group) && (group.panic ? "panic" : "no owner"), ...handoverProblemsOf(group).map((kind) => HANDOVER_PROBLEMS[kind].label),
    group.unhealthy && `${group.unhealthy}\u00a0unhealthy`, group.failed && `${group.failed}\u00a0failed`];
  const node = link({ group: group.name }, bold(name(group.name)),
    note(`${group.in_ring} in ring`, group.cluster_state !== "current" && ` · ${group.cluster_state}`,
      ...faults.map((text) => text && [" · ", html("span", { class: "failed" }, text)]), drained && ` · ${drained}\u00a0drained`));
  return html("li", {}, build(node, { id: `link:${node.getAttribute("href")}`, "aria-current": group.name === view.group }, []));
}

function drawGroups() {
  const wanted = $("groups-filter").value.toLowerCase();
  const shown = groups().filter((group) => group.name.toLowerCase().includes(wanted));
  $("groups-filter").hidden = groups().length <= ROWS_FIRST && !wanted;
  fill("groups", shown.length ? firstRows("groups", shown, groupLink)
    : html("li", { class: "note" }, data.catalog.message ?? "No group matches."));
}

const peak = (field) => Math.max(0, ...data.traffic.map((point) => point[field]));

function chart(field) {
  const top = peak(field) || 1;
  const points = data.traffic.map((point) =>
    [100 - 100 * (data.status.uptime_ms - point.ms) / CHART_MS, 39 - 36 * point[field] / top]);
  return svg("svg", { class: "chart", viewBox: "0 0 100 40", preserveAspectRatio: "none", "aria-hidden": true },
    points.length && [svg("polygon", { points: `${points[0][0]},40 ${points} 100,40` }), svg("polyline", { points })]);
}

function drawTraffic() {
  const now = !data.offlineSince && data.traffic.at(-1);
  const figure = (text) => html("p", { class: "large" }, text);
  fill("rate", note("Lookups a second"), figure(now ? compact(now.rate) : "–"),
    note(`peak ${compact(peak("rate"))}`), chart("rate"));
  fill("latency", note("Latency, p99"), figure(now?.p99 ? latency(now.p99) : "–"),
    note(`median ${now?.median ? latency(now.median) : "–"}`), chart("p99"));
}

function drawRegistries() {
  const { age_ms, registries, omitted } = data.digests;
  if (data.offlineSince || !registries.length || age_ms > DIGESTS_AGE_MS_MAX) {
    fill("agreement", badge("", data.offlineSince ? "unknown" : "asking…"));
    return fill("registries", firstRows("registries", registries, ({ id, addr }) => row([bold(name(id)), note(name(addr))])));
  }
  const own = registries[0];
  const silent = registries.filter((other) => other.error);
  const differing = registries.filter((other) => !other.error && other.digest !== own.digest);
  const verdict = (other) => {
    if (other.error) return badge("warn", "no answer");
    if (differing.includes(other)) return badge("bad", "differs");
    return html("span", { class: "note" }, other === own ? "this one" : "agrees");
  };
  if (differing.length) fill("agreement", badge("bad", "they differ"));
  else if (silent.length) fill("agreement", badge("warn", `${registries.length - silent.length} of ${registries.length} answered`));
  else fill("agreement", registries.length > 1 ? badge("good", `all ${registries.length} agree`) : badge("", "only one"));
  fill("registries",
    firstRows("registries", [...new Set([own, ...differing, ...silent, ...registries])],
      (other) => row([bold(name(other.id)), note(name(other.error ?? other.addr))], verdict(other))),
    omitted && row([note(`Not asked: ${omitted} more.`)]),
    differing.length && row([note("This is normal for some seconds after a change. If it lasts, run “regfast doctor -agreement”.")]));
}

// ---- problems and history ----

function problemRow(member) {
  const { tone, label } = STATES[sectionOf(member)];
  return row([bold(memberLink(member)), " ", badge(tone, label ?? sectionOf(member)), note("in ", name(member.group), " · ", ...cause(member)),
    handoverNote(member)], ago(member.since));
}

function outageRow(group) {
  return row([bold(link({ group: group.name }, name(group.name))), " ", badge("bad", group.panic ? "panic mode" : "no owner"),
    note(group.panic ? "Unhealthy members have keys." : group.isLost ? "All its members have failed, so lookups fail." : "No member has keys, so lookups fail.")]);
}

function handoverRow({ group, kind }) {
  return row([bold(link({ group: group.name }, name(group.name))), " ", badge("bad", HANDOVER_PROBLEMS[kind].label),
    note(`Reported by ${counted(group[kind], "member")}. Open the group for the cause and the remedy.`)]);
}

function anyProblemRow(item) {
  if (item.kind) return handoverRow(item);
  return item.id ? problemRow(item) : outageRow(item);
}

function drawProblems() {
  const members = [...data.problems].flatMap(([group, { members }]) => (members ?? []).map((member) => ({ ...member, group })))
    .filter((member) => member.state !== "draining" || hasHandoverProblem(member)) // a draining member's check is expected to fail
    .sort((a, b) => hasDeparted(a) - hasDeparted(b) || inOrder(a, b));
  const lost = (data.status?.lost_groups ?? []).map((name) => ({ name, isLost: true }));
  const handovers = groups().flatMap((group) => handoverProblemsOf(group).map((kind) => ({ group, kind })));
  const items = [...groups().filter(isDown), ...lost, ...handovers, ...members];
  const troubled = groups().filter(isTroubled);
  const totals = ["unhealthy", "failed"].map((state) => [troubled.reduce((sum, group) => sum + group[state], 0), state]);
  $("problems-card").hidden = !items.length;
  fill("problems-summary", [...totals.filter(([count]) => count).map((total) => total.join(" ")), counted(troubled.length + lost.length, "group")].join(" · "),
    troubled.length > PROBLEM_GROUPS_MAX && `, of which the worst ${PROBLEM_GROUPS_MAX} are shown`);
  fill("problems", firstRows("problems", items, anyProblemRow));
}

const disabledCount = ({ disabled_points = "" }) => BigInt(`0x0${disabled_points}`).toString(2).replaceAll("0", "").length;

function kindOfChange({ group, reason, before, after }) {
  // A registry that was cut off cannot tell that from a crash of the others.
  if (group === "registry-group" && reason === "crashed") return "unreachable";
  if (reason !== "rebalanced") return reason;
  return disabledCount(after) > disabledCount(before) ? "gave" : "took_back";
}

function changeRow(change, detail) {
  const [text, tone] = CHANGES[kindOfChange(change)] ?? [change.reason];
  return row([change.id && bold(memberLink(change)), " ", tone ? badge(tone, text) : text,
    detail && note(...detail), change.output && note(name(change.output))], ago(change.time));
}

// A deployment must not push all other changes out of sight, so a run of equal ones is one row.
function drawChanges() {
  const runs = [];
  for (const change of data.changes) {
    const first = runs.at(-1)?.[0];
    if (first?.group === change.group && kindOfChange(first) === kindOfChange(change)) runs.at(-1).push(change);
    else runs.push([change]);
  }
  const isCut = (run) => data.changes.length === HISTORY_MAX && run.at(-1) === data.changes.at(-1);
  fill("changes", firstRows("changes", runs.flatMap((run) => run.length > RUN_MAX ? [run] : run.map((change) => [change])),
    (run) => run.length === 1 ? changeRow(run[0], ["in ", name(run[0].group)])
      : changeRow({ ...run[0], output: null }, ["in ", name(run[0].group), `, and ${isCut(run) ? "at least " : ""}${run.length - 1} more`])));
}

function drawHistory() {
  const { changes = [], gaps = [], since, message } = data.history;
  const isCut = changes.length === HISTORY_MAX;
  const items = [...changes, ...gaps.filter(({ to }) => !isCut || to > changes.at(-1).time).map((gap) => ({ ...gap, time: gap.to }))]
    .sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const gapRow = ({ from, to }) => row([note(`No record for ${duration(Date.parse(to) - Date.parse(from))}: this registry was down or stale.`)], ago(to));
  fill("history-title", "History of ", name(view.member || data.group.name));
  fill("history", firstRows("history", items, (item) => item.from ? gapRow(item) : changeRow(item)));
  fill("history-span", message ? name(message) : isCut ? `The latest ${HISTORY_MAX} changes. “regfast history” shows more.`
    : `${changes.length ? "All changes" : "No change"} since ${new Date(since).toLocaleString()}.`);
}

// ---- the page ----

function drawSignIn() {
  const isShown = view.asksForToken || Boolean(data.refusal);
  const wasShown = !$("sign-in").hidden;
  $("sign-in").hidden = !isShown;
  $("columns").hidden = Boolean(data.refusal);
  $("change-token").hidden = isShown || !data.catalog || Boolean(data.status && !token());
  $("metrics-link").hidden = Boolean(token()) || !data.status; // a link cannot send the token
  fill("change-token", token() ? "Forget the token" : "Enter a token");
  fill("token-error", data.refusal && (token() || data.refusal.code !== "unauthenticated") && data.refusal.message);
  if (isShown && !wasShown) $("token").focus();
}

function drawStatus() {
  const { id, program_version, uptime_ms } = data.status;
  document.title = `${id} · regfast`;
  fill("identity", bold(name(id)), ` · version ${program_version} · up ${duration(uptime_ms)}`);
  drawTraffic();
  drawRegistries();
}

function draw() {
  const focused = document.activeElement;
  const isMonitor = Boolean(data.status && data.digests);
  drawContact();
  drawSignIn();
  if (isMonitor) drawStatus();
  else fill("identity", data.catalog && "Traffic and registries need a token with the grant monitor.");
  if (!data.catalog) return;
  $("traffic-card").hidden = $("registries-card").hidden = !isMonitor;
  drawGroups();
  drawGroup();
  drawProblems();
  drawMarks();
  drawChanges();
  if (!focused.isConnected) $(focused.id)?.focus({ preventScroll: true });
}

// ---- events ----

// Nothing that the previous token has read stays on the page.
function setToken(text) {
  if (text) sessionStorage.setItem("regfast-token", text);
  else sessionStorage.removeItem("regfast-token");
  location.reload();
}

const ACTIONS = {
  "use-token": () => setToken($("token").value.replace(/[^!-~]/g, "")), // a header allows no other characters
  "change-token": () => { if (token()) setToken(""); else view.asksForToken = true; },
  more: (list) => view.rows.set(list, (view.rows.get(list) ?? ROWS_FIRST) + ROWS_MORE),
  fewer: (list) => view.rows.delete(list),
  all: () => { view.wantsAll = true; },
  mark: openDialog,
  write,
  cancel: () => $("write").close(),
  simulate: (id) => { view.without = view.without === id ? null : id; },
  "end-simulation": () => {
    $(`simulate:${view.without}`)?.focus();
    view.without = null;
  },
};

async function act(action, value) {
  await ACTIONS[action](value);
  await load(action === "write");
  if (action === "simulate") $("preview-summary").scrollIntoView({ block: "nearest" });
}

function chooseGroup() {
  const place = new URLSearchParams(location.hash.slice(1));
  const group = place.get("group") ?? "";
  if (group !== view.group) $("members-filter").value = $("members-state").value = "";
  Object.assign(view, { group, member: place.get("member") ?? "", wantsAll: false, without: null });
}

async function poll() {
  if (!document.hidden || !data.catalog) await load(true);
  setTimeout(poll, POLL_MS);
}

addEventListener("input", () => load(false));
addEventListener("click", ({ target }) => {
  if (target.dataset.action) act(target.dataset.action, target.dataset.value);
});
addEventListener("hashchange", async () => {
  chooseGroup();
  await load(false);
  $(view.member ? "members-card" : "group-name").scrollIntoView({ block: "nearest" });
});
addEventListener("keydown", (event) => {
  if ($("write").open) {
    if (event.key === "Enter" && event.target.matches("input")) {
      event.preventDefault();
      act("write");
    }
  } else if (event.key === "Escape" && view.without) {
    act("end-simulation");
  } else if (event.key === "Enter" && event.target === $("token")) {
    act("use-token");
  } else if (event.key === "/" && !event.target.matches("input, textarea, select")) {
    event.preventDefault();
    $("key").focus();
    $("key").select();
  }
});

chooseGroup();
poll();
