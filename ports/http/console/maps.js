// The fields of a map, and the forms that change them.

import { clusterTime, toBase64, updateMap } from "./api.js";
import { badge, card, dropDrafts, empty, h, holdsDraft, plural, submitter, table } from "./dom.js";
import { BAD_HEX, BytesInput, expiryText, fieldsOf, keyLabel, typedBytes } from "./values.js";

const JSON_STRING = "text/plain; charset=utf-8; json=string";

function setBody(name, { bytes, isHex, area }, contentType = JSON_STRING) {
  if (!bytes) throw new Error(BAD_HEX);
  if (contentType === "application/json" && !isHex && area.value.startsWith('"')) {
    return JSON.stringify({ set: { [name]: JSON.parse(area.value) } });
  }
  // A value that was no string, such as the number 12345, must not become one.
  if (contentType !== JSON_STRING) isHex = true;
  return JSON.stringify({ set: { [name]: isHex ? { base64: toBase64(bytes) } : area.value } });
}

/** The body is built as text, since a number would round a 64-bit increment. */
function incrementBody(name, { isHex, area }) {
  if (isHex || !/^[+-]?\d+$/.test(area.value.trim())) {
    throw new Error("An increment is a whole number in decimal, such as 2 or -1.");
  }
  return `{"increment":{${JSON.stringify(name)}:${BigInt(area.value)}}}`;
}

/** Refuses hex digits as the new text of a value that is shown in hex. */
function checkNotRetyped(field, { isHex, area }) {
  if (!field?.isHex || isHex || !typedBytes(area.value.replace(/^\s*hex/, ""), true)) return;
  throw new Error(
    `Nothing was written, because ${field.name} is binary and the new value looks like hex. ` +
      'Choose "as hex" to store bytes, or edit the field to store the digits as text.',
  );
}

function fieldForm({ fields, title, update }) {
  const operation = h("select", { id: "operation" }, h("option", {}, "set"), h("option", {}, "increment"));
  const name = h("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", required: true });
  const value = new BytesInput({ rows: 1 });
  const change = () => {
    if (operation.value === "increment") return { body: incrementBody(name.value, value) };
    const replaced = fields.find((field) => field.type === "value" && field.name === name.value);
    checkNotRetyped(replaced, value);
    return { body: setBody(name.value, value) };
  };
  const onsubmit = (event) => {
    event.preventDefault();
    update(change, form);
  };
  const form = h(
    "form",
    { class: "lookup", onsubmit },
    h("div", { class: "field" }, h("label", { for: "operation" }, "Operation"), operation),
    h("label", { class: "grow" }, "Field", name),
    h("label", { class: "grow" }, "Value or number", value.area),
    value.hexChoice,
    h("button", { class: "primary" }, "Apply"),
  );
  const draft = () => (name.value || value.area.value ? `${name.value}: ${value.area.value}` : null);
  return holdsDraft(form, title, draft, () => form.reset());
}

/** The time to live with which a write leaves the field's expiry as it is. */
function remainingTtl({ name, expires_ms }) {
  if (!expires_ms) return "never";
  const ms = expires_ms - clusterTime();
  if (ms < 1) throw new Error(`Nothing was written, because ${name} has expired. Set the field again.`);
  return `${ms}ms`;
}

/** The editor of one value. It writes nothing unless the bytes have changed. */
function fieldEditor(field, { title, update }, close) {
  const value = new BytesInput({ "aria-label": `Value of ${field.name}`, rows: 3 }, field.bytes);
  const change = () => ({ body: setBody(field.name, value, field.content_type), ttl: remainingTtl(field) });
  const save = () => (value.holds(field.bytes) ? close() : update(change, editor));
  const cancel = () => dropDrafts((other) => other === editor) && close();
  const actions = h(
    "div",
    { class: "actions" },
    h("button", { class: "small primary", onclick: save }, "Save"),
    h("button", { class: "small", onclick: cancel }, "Cancel"),
    value.hexChoice,
  );
  const editor = h("div", { class: "editor" }, value.area, actions, value.remark);
  const draft = () => (value.holds(field.bytes) ? null : value.area.value);
  return holdsDraft(editor, `the field ${field.name} of ${title}`, draft, close);
}

/** A row with the content of its cells `value` and `actions`. */
function withCells(row, map) {
  const { type, name, shown, expires_ms, isGone } = row;
  const stored = [
    h("div", { class: "data" }, isGone ? h("del", {}, shown) : shown),
    expires_ms && h("small", {}, expiryText(expires_ms)),
  ].filter(Boolean);
  const value = h("div", {}, stored);
  if (isGone) return { ...row, value, actions: h("span", { class: "removed muted" }, "removed") };
  const button = (text, onclick) => h("button", { class: "small", "aria-label": `${text} ${name}`, onclick }, text);
  const close = () => {
    value.replaceChildren(...stored);
    edit.focus({ preventScroll: true });
  };
  const edit = button("Edit", () => {
    if (!value.querySelector("textarea")) value.replaceChildren(fieldEditor(row, map, close));
    value.querySelector("textarea").focus();
  });
  const remove = button("Remove", () => {
    // Concurrent updates can give a name both types, and the node removes by name.
    const hasBothTypes = map.fields.filter((field) => field.name === name).length > 1;
    if (hasBothTypes && !confirm(`Remove both the value and the counter ${name}?`)) return;
    map.update(() => ({ body: JSON.stringify({ remove: [name] }) }));
  });
  return { ...row, value, actions: [type === "value" && edit, remove] };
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
  const update = (change, editor) =>
    submit(async () => {
      const { body, ttl } = change();
      // The card is built anew after the write, without the drafts of its other editors.
      if (!dropDrafts((other) => other !== editor)) return;
      await target.onWritten(await updateMap(target.bucket, key, body, ttl), rows);
    });
  const columns = [
    { title: "Field", class: "prose", cell: ({ name }) => h("bdi", { class: "data" }, name) },
    { title: "Type", cell: ({ type }) => type },
    { title: "Value", class: "wide", cell: ({ value }) => value },
    target && { title: h("span", { class: "unseen" }, "Action"), class: "number", cell: ({ actions }) => actions },
  ];
  const map = { fields, title: target.title, update };
  const shownRows = rows.map((row) => withCells(row, map));
  controls.append(
    rows.length
      ? table(columns.filter(Boolean), shownRows, rowKey)
      : empty("The replicas that replied have no field for this key."),
  );
  if (target) controls.append(fieldForm(map));
  const state = badge("quiet", fields.length ? plural(fields.length, "field") : "not found");
  return card("Fields", state, h("p", { class: "key" }, keyLabel(key)), controls, outcome);
}
