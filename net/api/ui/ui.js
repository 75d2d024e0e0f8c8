// SPDX-License-Identifier: MIT
//
// Events change `view`. load() fetches what `view` needs into `data`. draw() shows both.
// Any member of the cluster chooses its own names, so names only ever become text nodes.

const REGISTRY_GROUP = "registry-group";
const POLL_MS = 1000;
const TIMEOUT_MS = 5000;
const SURVEY_AGE_MS_MAX = 25000; // an older survey was made for an earlier visitor
const CHART_MS = 60000;
const COLORS_COUNT = 10;
const SHARE_MIN = 0.004; // a thinner arc cannot be seen, so such members share one
const ROWS_FIRST = 8; // of a list, before "Show more"
const ROWS_MORE = 100;
const KEYS_MAX = 1000;
const SAMPLE_KEYS = Array.from({ length: KEYS_MAX }, (_, i) => `user-${i + 1}`);

const STATES = {
  alive: { tone: "good", change: "is alive again" },
  leaving: { tone: "warn", change: "is leaving", hint: "still has keys" },
  draining: { tone: "warn", change: "is draining", hint: "runs, and has no keys" },
  panic: { tone: "bad", label: "unhealthy", change: "is unhealthy and in the ring", hint: "panic mode: too few members are healthy, so it keeps its keys" },
  unhealthy: { tone: "bad", change: "is unhealthy", hint: "its check fails: no keys" },
  failed: { tone: "bad", change: "failed", hint: "no keys" },
  left: { tone: "", change: "left", hint: "no keys" },
};

// The entry of STATES under which a member is shown.
function sectionOf({ state, health, in_ring }) {
  if (health === "healthy" || !["alive", "leaving"].includes(state)) return state;
  return in_ring ? "panic" : "unhealthy";
}

const CLUSTER_STATES = {
  current: ["good", "current", ""],
  alone: ["warn", "alone", "This registry hears no majority of the registries. You see the members that it hears itself."],
  stale: ["warn", "stale", "This registry is not synchronized with the cluster. Members may be missing, or listed although they are gone."],
  unavailable: ["bad", "unavailable", "This registry has not joined the others yet, and answers no lookups. Open another one."],
};

const view = {
  group: "",
  asksForToken: false,
  without: null, // the id of the member that is taken out
  rows: new Map(), // name of a list -> number of rows to show
};

// An answer may be an error: then it has a `message`.
// `status` and `survey` stay null without the grant monitor.
const noData = () => ({
  status: null, catalog: null, changes: null, survey: null,
  group: null, ring: null, answer: null, preview: null,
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
const dotted = (id) => [html("span", { class: `dot ${color(id)}` }), name(id)];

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

// Only long lists have a filter.
function filtered(input, items, toText) {
  input.hidden = items.length <= ROWS_FIRST && !input.value;
  const wanted = input.value.toLowerCase();
  return items.filter((item) => toText(item).toLowerCase().includes(wanted));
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

// `buckets` are [upper bound, count], in ascending order.
function quantile(buckets, part) {
  let rest = part * buckets.reduce((sum, [, count]) => sum + count, 0);
  return buckets.find(([, count]) => count > 0 && (rest -= count) <= 0)?.[0] ?? 0;
}

// ---- asking the registry ----

// Addresses are relative, so that the page also works below a proxy's prefix.
// Throws if the registry does not answer.
async function ask(parts, query = "", body = undefined) {
  if (parts.some((part) => part === "." || part === "..")) {
    return { message: "A browser cannot ask for “.” or “..”. Use the command regfast." };
  }
  const headers = { ...token() && { authorization: `Bearer ${token()}` }, ...body && { "content-type": "application/json" } };
  const response = await fetch(`v1/${parts.map(encodeURIComponent).join("/")}${query}`,
    { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS), headers, ...body && { method: "POST", body: JSON.stringify(body) } });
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

async function loadRegistry() {
  const answers = await Promise.all([ask(["history"]), ask(["status"]), ask(["registries"])]);
  const failure = answers.find((answer) => answer.message && !isRefusal(answer));
  if (failure) throw new Error(failure.message);
  if (isRefusal(answers[0])) return Object.assign(data, noData(), { refusal: answers[0] });
  const [history, status, survey] = answers.map((answer) => isRefusal(answer) ? null : answer);
  const changes = history.changes.filter((change) => change.id)
    .map((change) => ({ ...change, age_ms: Math.max(0, Date.parse(history.now) - Date.parse(change.time)) }));
  const catalog = await renew(status && data.catalog, [status?.version], () => ask(["groups"]));
  if (status) recordTraffic(data.status, status);
  Object.assign(data, { status, changes, survey, catalog, offlineSince: null, refusal: null });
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
    ["", `?without=${encodeURIComponent(id)}`].map((query) => ask(["match", group], query, { keys })));
  if (before.message || after.message) return { id, ...(before.message ? before : after) };
  const moves = keys.map((key, i) => ({ key, to: after.owners[i].id })).filter(({ to }, i) => to !== before.owners[i].id);
  const source = !lines.length ? `${keys.length} sample keys`
    : `your ${lines.length > KEYS_MAX ? "first " : ""}${counted(keys.length, "key")}`;
  return { id, moves, source };
}

const groups = () => data.catalog?.groups ?? [];
const owners = () => (data.group?.members ?? []).filter((member) => member.in_ring);

async function loadGroup() {
  view.group ||= groups().find((group) => group.name !== REGISTRY_GROUP)?.name ?? "";
  const { group: chosen, without } = view;
  const [key, ownKeys] = [$("key").value, $("own-keys").value];
  const inputs = [chosen, clusterState(), groups().find((group) => group.name === chosen)?.version];
  const [group, ring, answer, preview] = await Promise.all(!chosen ? [] : [
    renew(data.group, inputs, async () => ({ ...await ask(["groups", chosen], "?shares=true"), name: chosen })),
    renew(data.ring, inputs, () => ask(["ring", chosen])),
    key && renew(data.answer, [inputs, key], () => ask(["explain", chosen, key])),
    without && renew(data.preview, [inputs, without, ownKeys], () => askMoves(chosen, without, ownKeys)),
  ]);
  Object.assign(data, { group, ring, answer, preview });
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
  if (!data.answer?.owner) return fill("answer", data.answer && name(data.answer.message));
  const { owner, next, position, hash } = data.answer;
  const fact = (id, title, value, detail) => html("div", {}, note(title), html("b", { id }, value), note(name(detail)));
  const moves = owner.id === out?.id;
  fill("answer",
    fact("owner", moves ? "Owner now" : "Owner", dotted(owner.id), owner.addr),
    fact("next", moves && passesToNext() ? "Would move to" : "Next in line", next ? dotted(next.id) : "none", next?.addr ?? "the owner is alone"),
    fact("position", "Position on the ring", percent(position), `hash ${hash}`));
}

const metaTexts = (meta) => Object.entries(meta).map(([key, value]) => `${key}=${value}`);

function memberRow({ id, addr, in_ring, weight, share, reason, since, output, source, meta }) {
  const age = duration(Math.max(0, Date.now() - Date.parse(since)));
  const main = [bold(dotted(id)), note(name(addr), ` weight\u00a0${weight}`),
    note(`${reason.replace("_", " ")} ${age} ago · ${source}`, output && [" · ", name(output)]),
    Object.keys(meta).length && note(name(metaTexts(meta).join(" ")))];
  if (!in_ring) return row(main);
  const [text, style] = id === view.without ? ["Put back", "chosen"] : ["Take out", ""];
  return row(main, html("span", {}, percent(share)),
    button("take-out", id, text, { class: style, "aria-label": `${text} ${id}` }));
}

function drawMembers() {
  const members = filtered($("members-filter"), data.group.members ?? [], ({ id, addr, meta }) => [id, addr, ...metaTexts(meta)].join(" "));
  const sections = Object.entries(STATES).map(([state, { tone, label, hint }]) => {
    const inState = members.filter((member) => sectionOf(member) === state);
    return inState.length && html("div", { id: state },
      html("h3", { class: "line" }, badge(tone, `${inState.length} ${label ?? state}`), html("span", { class: "note" }, hint)),
      html("ul", { class: "rows" }, firstRows(state, inState, memberRow)));
  });
  fill("members", members.length ? sections
    : html("p", { class: "quiet" }, name(data.group.message ?? "No member matches.")),
    owners().length && note("“Take out” only shows which keys would move."));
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
  const hasUnhealthy = data.group.members.some((member) => sectionOf(member) === "unhealthy");
  fill("preview-title", "Without ", name(out.id));
  fill("preview-summary",
    isAlone && hasUnhealthy ? "The unhealthy members would get all keys: this is the last healthy member."
      : isAlone ? "No key would have an owner: this is the last member with keys."
      : [bold(percent(out.share)), " of all keys would move. ",
        recounts() ? "This placement may also move keys between the other members." : "All other keys would stay."],
    " This is a preview: the cluster does not change.");
  fill("moves", !isAlone && (data.preview.message ? name(data.preview.message) : moveLists(data.preview)));
}

function drawGroup() {
  const out = owners().find((member) => member.id === data.preview?.id);
  $("welcome").hidden = Boolean(data.group) || clusterState() !== "current";
  $("group").hidden = !data.group;
  $("preview").hidden = !out;
  const registries = token() || !data.status ? location.host : data.status.gossip;
  fill("first-command", ["regfast register", "-group web -id web-1", "-addr 127.0.0.1:8081", `-registries ${registries}`].join(" \\\n  "));
  if (!data.group) return;
  fill("group-name", name(data.group.name));
  fill("group-summary", `${counted(data.group.members?.length ?? 0, "member")} · placement ${data.group.placement ?? data.status?.placement ?? "unknown"}`);
  drawAnswer(out);
  drawRing(out);
  drawCaption(out);
  drawMembers();
  if (out) drawPreview(out);
}

// ---- around the group ----

function drawContact() {
  const since = data.offlineSince?.toLocaleTimeString();
  const [tone, text, warning] = !since ? CLUSTER_STATES[clusterState()]
    : ["bad", "no answer", `The registry has not answered since ${since}. You see its last state. The page keeps trying.`];
  document.body.classList.toggle("offline", Boolean(since));
  const isKnown = since || data.catalog;
  fill("cluster_state", isKnown && badge(tone, text));
  fill("warning", isKnown && warning);
}

function groupLink(group) {
  const href = `#${new URLSearchParams({ group: group.name })}`;
  return html("li", {}, html("a", { id: `link:${href}`, href, "aria-current": group.name === view.group },
    bold(name(group.name)),
    note(counted(group.members, "member"), group.cluster_state !== "current" && ` · ${group.cluster_state}`,
      ...["unhealthy",  "failed"].map((state) => group[state] && [" · ", html("span", { class: "failed" }, `${group[state]} ${state}`)]))));
}

function drawGroups() {
  const shown = filtered($("groups-filter"), groups(), (group) => group.name)
    .sort((a, b) => (a.name === REGISTRY_GROUP) - (b.name === REGISTRY_GROUP));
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
  const { age_ms, registries, omitted } = data.survey;
  if (data.offlineSince || !registries.length || age_ms > SURVEY_AGE_MS_MAX) {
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
    differing.length && row([note("This is normal for some seconds after a change. If it lasts, run “regfast verify”.")]));
}

function describe({ before, after, reason }) {
  if (!after) return "was removed";
  if (!before) return sectionOf(after) === "alive" ? "joined" : `appeared as ${STATES[sectionOf(after)].label ?? sectionOf(after)}`;
  if (reason === "replaced") return "was replaced";
  if (reason === "expired") return "expired";
  if (before.health !== after.health && before.state === after.state && !(after.health === "unhealthy" && after.in_ring)) return `is ${after.health}`;
  if (before.state !== after.state) return STATES[after.state].change;
  if (sectionOf(before) !== sectionOf(after)) return STATES[sectionOf(after)].change;
  return before.weight !== after.weight ? `changed its weight to ${after.weight}` : "changed its hash key";
}

function changeRow(change) {
  const text = describe(change);
  return row(
    [bold(name(change.id)), " ", [STATES.failed.change, "expired"].includes(text) ? badge("bad", text) : text,
      note("in ", name(change.group))],
    html("span", { class: "note" }, `${duration(change.age_ms)} ago`));
}

function drawSignIn() {
  const isShown = view.asksForToken || Boolean(data.refusal);
  const wasShown = !$("sign-in").hidden;
  $("sign-in").hidden = !isShown;
  $("columns").hidden = Boolean(data.refusal);
  $("change-token").hidden = isShown || !data.catalog || Boolean(data.status && !token());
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
  const isMonitor = Boolean(data.status && data.survey);
  drawContact();
  drawSignIn();
  if (isMonitor) drawStatus();
  else fill("identity", data.catalog && "Traffic and registries need a token with the grant monitor.");
  if (!data.catalog) return;
  $("traffic-card").hidden = $("registries-card").hidden = !isMonitor;
  drawGroups();
  drawGroup();
  fill("changes", firstRows("changes", data.changes, changeRow));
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
  "take-out": (id) => { view.without = view.without === id ? null : id; },
  "put-back": () => {
    $(`take-out:${view.without}`)?.focus();
    view.without = null;
  },
};

async function act(action, value) {
  ACTIONS[action](value);
  await load(false);
  if (action === "take-out") $("preview-summary").scrollIntoView({ block: "nearest" });
}

function chooseGroup() {
  view.group = new URLSearchParams(location.hash.slice(1)).get("group") ?? "";
  view.without = null;
  $("members-filter").value = "";
}

async function poll() {
  if (!document.hidden || !data.catalog) await load(true);
  setTimeout(poll, POLL_MS);
}

addEventListener("input", () => load(false));
addEventListener("click", ({ target }) => {
  if (target.dataset.action) act(target.dataset.action, target.dataset.value);
});
addEventListener("hashchange", () => {
  chooseGroup();
  load(false);
});
addEventListener("keydown", (event) => {
  if (event.key === "Escape" && view.without) {
    act("put-back");
  } else if (event.key === "Enter" && event.target === $("token")) {
    act("use-token");
  } else if (event.key === "/" && !event.target.matches("input, textarea")) {
    event.preventDefault();
    $("key").focus();
    $("key").select();
  }
});

chooseGroup();
poll();
