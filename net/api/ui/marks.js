// SPDX-License-Identifier: MIT
//
// The lists of an operator's marks, and the dialog that sets and lifts them. bundle.py joins this file and ui.js.
// A mark has the fields of /v1/marks.

// For each kind: the path below its group, the field that the dialog asks for, and the texts for [setting, lifting] it.
const MARKS = {
  drain: {
    path: ({ id }) => ["members", id, "drain"],
    verbs: ["Drain", "Undrain"],
    effects: ["Its keys move to other members. It keeps running, and stays drained across restarts until it is undrained.",
      "It gets its keys back whenever it runs and is healthy."],
  },
  weight: {
    path: ({ id }) => ["members", id, "weight"],
    field: { label: "Weight, from 1 to 65535", read: (text) => ({ weight: Number(text) }), initial: ({ weight }) => weight },
    verbs: ["Set weight", "Restore weight"],
    effects: ["This replaces the member’s own weight, also after restarts. Keys move to it or away from it.",
      "It has its own weight again."],
  },
  pin: {
    path: ({ key }) => ["pins", key],
    field: { label: "Id of the member", read: (id) => ({ id }), initial: ({ id }) => id },
    verbs: ["Pin", "Unpin"],
    effects: ["Only this key moves.", "The key goes back to its original owner."],
  },
  rebalancing_off: {
    path: () => ["rebalancing-off"],
    verbs: ["Turn rebalancing off", "Turn rebalancing on"],
    effects: ["All keys that rebalancing has moved go back to their original owners at once.",
      "Members that have rebalancing among their options start again."],
  },
};

const MARK_STATES = {
  absent: "the member or group is absent", not_in_ring: "the member is not in the ring", other_placement: "only v2 has pins",
  other_source: "the group has another source now", over_limit: "the group has over 1000 pins",
};

const drains = () => data.marks.filter(({ kind }) => kind === "drain");
const hasMark = (kind, group, id) => data.marks.some((mark) => mark.kind === kind && mark.group === group && mark.id === id);
const subjectOf = ({ kind, id, key }) => kind === "pin" ? key : id;

function markButton(mark, isLifted, elementId) {
  const { kind, group, id, key, weight } = mark;
  const text = MARKS[kind].verbs[Number(isLifted)];
  const subject = subjectOf(mark) ?? group;
  return button("mark", JSON.stringify({ kind, group, id, key, weight, isLifted }), text,
    { id: elementId ?? `${isLifted ? "un" : ""}${kind}:${subject}`, "aria-label": `${text} ${subject}` });
}

function markTitle(mark) {
  if (mark.kind === "rebalancing_off") return [bold("Rebalancing is off")];
  if (mark.kind === "pin") return [mark.key ? name(mark.key) : html("code", {}, mark.position), " is pinned to ", bold(memberLink(mark))];
  return [bold(memberLink(mark)), mark.kind === "weight" && ` has the weight ${mark.weight}`];
}

// A pin can only be lifted by its key, which not every token may see.
function markRow(mark) {
  const { kind, group, id, key, position, since, reason, state } = mark;
  return row([...markTitle(mark), note("in ", name(group), ` · ${age(since)}`), reason && note(name(reason)),
    kind !== "drain" && state !== "active" && note(`No effect: ${MARK_STATES[state] ?? state}.`)],
  (kind !== "pin" || key) && markButton(mark, true, `lift${kind === "drain" ? "" : `-${kind}`}:${group}:${position ?? id ?? ""}`));
}

function drawMarks() {
  for (const [list, marks] of [["drains", drains()], ["marks", data.marks.filter(({ kind }) => kind !== "drain")]]) {
    $(`${list}-card`).hidden = !marks.length;
    fill(list, firstRows(list, marks.sort(newestFirst), markRow));
  }
}

function openDialog(value) {
  const mark = view.write = JSON.parse(value);
  const { verbs, effects, field } = MARKS[mark.kind];
  const verb = verbs[Number(mark.isLifted)];
  const subject = subjectOf(mark);
  const isLast = mark.kind === "drain" && !mark.isLifted && owners().length === 1 && owners()[0].id === mark.id;
  fill("write-title", verb, subject && [mark.kind === "weight" ? " of " : " ", name(subject)], " in ", name(mark.group), "?");
  fill("write-effect", isLast ? "This is the last member with keys. Without it, lookups of this group may fail." : effects[Number(mark.isLifted)]);
  fill("write-confirm", verb);
  fill("write-error");
  fill("write-value-label", field?.label);
  fill("write-force-label", mark.kind === "drain" ? "Force, even if no member keeps keys" : "Force");
  $("write-value").value = field?.initial(mark) ?? "";
  $("write-reason").value = "";
  $("write-force").checked = false;
  $("write-value-field").hidden = mark.isLifted || !field;
  $("write-reason-field").hidden = mark.isLifted;
  $("write-force-field").hidden = !isLast;
  $("write").showModal();
  $("write-value").select();
}

// An unconfirmed write has a message too, so the dialog stays open for it.
async function write() {
  const sent = view.write;
  if (sent.isPending) return;
  sent.isPending = true;
  const { path, field } = MARKS[sent.kind];
  const body = !sent.isLifted && { ...field?.read($("write-value").value), reason: $("write-reason").value, force: $("write-force").checked };
  const { message } = await ask(["groups", sent.group, ...path(sent)], "", body, sent.isLifted ? "DELETE" : "PUT")
    .catch(() => ({ message: "The registry did not answer, so the outcome is unknown. It is safe to try again." }));
  sent.isPending = false;
  if (sent !== view.write) return;
  fill("write-error", message && name(message));
  if (message?.includes("-force")) $("write-force-field").hidden = sent.isLifted;
  if (!message) $("write").close();
}
