// The fields of a map, and the form that changes them.

import { updateMap } from "./api.js";
import { badge, card, empty, h, plural, submitter, table } from "./dom.js";
import { expiryText, fieldsOf, keyLabel } from "./values.js";

/** The body is built as text, since a number would round a 64-bit increment. */
function bodyOf(operation, name, text) {
  if (operation === "set") return JSON.stringify({ set: { [name]: text } });
  if (!/^[+-]?\d+$/.test(text.trim())) throw new Error("An increment is a whole number, such as 2 or -1.");
  return `{"increment":{${JSON.stringify(name)}:${BigInt(text)}}}`;
}

function fieldForm(update) {
  const typing = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };
  const operation = h("select", { id: "operation" }, h("option", {}, "set"), h("option", {}, "increment"));
  const [name, value] = [h("input", { ...typing, required: true }), h("input", typing)];
  const onsubmit = (event) => {
    event.preventDefault();
    update(() => bodyOf(operation.value, name.value, value.value));
  };
  return h(
    "form",
    { class: "lookup", onsubmit },
    h("div", { class: "field" }, h("label", { for: "operation" }, "Operation"), operation),
    h("label", { class: "grow" }, "Field", name),
    h("label", { class: "grow" }, "Value or number", value),
    h("button", { class: "primary" }, "Apply"),
  );
}

const rowKey = ({ type, name }) => `${type} ${name}`;

/** The fields, and the earlier rows that are gone. These keep their places, so that no other row moves up. */
function rowsOf(fields, earlierRows) {
  const rows = [...fields];
  const present = new Set(fields.map(rowKey));
  for (const [index, row] of earlierRows.entries()) {
    if (!present.has(rowKey(row))) rows.splice(index, 0, { ...row, isGone: true });
  }
  return rows;
}

/** `target` is false for a user who may not write. `earlierRows` are the rows before the user's last write. */
export function mapCard(key, { values }, target, earlierRows = []) {
  const fields = fieldsOf(values);
  const rows = rowsOf(fields, earlierRows);
  const [controls, outcome] = [h("div", { class: "stack" }), h("div", { class: "outcome" })];
  const submit = submitter(controls, outcome);
  const update = (body) => submit(async () => target.onWritten(await updateMap(target.bucket, key, body()), rows));
  const removal = ({ name, isGone }) => {
    if (isGone) return h("span", { class: "removed muted" }, "removed");
    const onclick = () => {
      // Concurrent updates can give a name both types, and the node removes by name.
      const hasBothTypes = fields.filter((field) => field.name === name).length > 1;
      if (hasBothTypes && !confirm(`Remove both the value and the counter ${name}?`)) return;
      update(() => JSON.stringify({ remove: [name] }));
    };
    return h("button", { class: "small", "aria-label": `Remove ${name}`, onclick }, "Remove");
  };
  const value = ({ shown, expires_ms, isGone }) => [
    h("div", { class: "data" }, isGone ? h("del", {}, shown) : shown),
    expires_ms && h("small", {}, expiryText(expires_ms)),
  ];
  const columns = [
    { title: "Field", class: "prose", cell: ({ name }) => h("bdi", { class: "data" }, name) },
    { title: "Type", cell: ({ type }) => type },
    { title: "Value", class: "wide", cell: value },
    target && { title: h("span", { class: "unseen" }, "Action"), class: "number", cell: removal },
  ];
  controls.append(
    rows.length
      ? table(columns.filter(Boolean), rows, rowKey)
      : empty("The replicas that replied have no field for this key."),
  );
  if (target) controls.append(fieldForm(update));
  const state = badge("quiet", fields.length ? plural(fields.length, "field") : "not found");
  return card("Fields", state, h("p", { class: "key" }, keyLabel(key)), controls, outcome);
}
