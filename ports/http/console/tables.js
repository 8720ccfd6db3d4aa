// DynamoDB tables: the schema, typed keys, and the editor of an item.

import { deleteItem, putItem, readStoredItem } from "./api.js";
import { badge, card, dropDrafts, facts, h, holdsDraft, muted, submitter, table } from "./dom.js";

const PROJECTIONS = { all: "all attributes", keys_only: "keys only" };
/** The types that plain JSON shows as arrays and strings. */
const LOST_TYPES = ["B", "SS", "NS", "BS"];
const MAGNITUDE_MIN = -130;
const ESCAPES = { t: "\t", r: "\r", n: "\n" };

// The schema

function keyAttribute(attribute) {
  return attribute && [h("code", {}, attribute.name), " ", muted(attribute.key_type)];
}

const INDEX_COLUMNS = [
  { title: "Index", cell: ({ name }) => h("strong", {}, name) },
  { title: "Kind", cell: ({ is_global }) => (is_global ? "global" : "local") },
  { title: "Partition key", cell: ({ key }) => keyAttribute(key.partition) },
  { title: "Sort key", cell: ({ key }) => keyAttribute(key.sort) },
  {
    title: "Projection",
    class: "prose",
    cell: ({ projection }) => (projection.include ? `keys, ${projection.include.join(", ")}` : PROJECTIONS[projection]),
  },
  { title: "State", cell: (index) => (index.is_backfilling ? badge("busy", "backfilling") : badge("good", "active")) },
];

export function schemaCard({ key, indexes, ttl }) {
  const summary = facts([
    ["Partition key", keyAttribute(key.partition)],
    ["Sort key", keyAttribute(key.sort) ?? "none"],
    ["Time to live", ttl ? h("code", {}, ttl.attribute) : "off"],
    ["Indexes", indexes.length ? null : "none"],
  ]);
  return card("Table", null, summary, indexes.length > 0 && table(INDEX_COLUMNS, indexes, ({ name }) => name));
}

// Keys

function keyNames({ key }) {
  return (key.sort ? [key.partition, key.sort] : [key.partition]).map(({ name }) => name);
}

export function keyAttributes(schema, item) {
  return Object.fromEntries(keyNames(schema).map((name) => [name, item[name]]));
}

export function keyExample(schema) {
  const names = keyNames(schema);
  return `${names.join("/")}, or {${names.map((name) => `${JSON.stringify(name)}: …`).join(", ")}}`;
}

/** A key or a partition key. A browser would resolve "." and ".." as a path, so these two travel as JSON. */
export function typedItemKey({ key }, text) {
  return { typed: text === "." || text === ".." ? JSON.stringify({ [key.partition.name]: text }) : text };
}

/** The inverse of `Number::key_bytes`: a sign, a magnitude, pairs of digits, and an end. */
function storedNumber([sign, magnitude, ...rest]) {
  if (sign === 2) return "0";
  const mask = sign === 1 ? 0xff : 0;
  const pairs = rest.slice(0, -1).map((pair) => String((pair ^ mask) - 1).padStart(2, "0"));
  const digits = pairs.join("").replace(/0$/, "");
  const point = (magnitude ^ mask) + 1 + MAGNITUDE_MIN;
  const whole = point > 0 ? digits.slice(0, point).padEnd(point, "0") : "0";
  const fraction = point > 0 ? digits.slice(point) : "0".repeat(-point) + digits;
  return `${mask ? "-" : ""}${whole}${fraction && `.${fraction}`}`;
}

/** `stored` has one character for each byte. */
function storedAttribute({ name, key_type }, stored) {
  const bytes = Uint8Array.from(stored, (character) => character.charCodeAt(0));
  if (key_type === "number") return `${JSON.stringify(name)}:${storedNumber(bytes)}`;
  const text = key_type === "binary" ? btoa(stored) : new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  return `${JSON.stringify(name)}:${JSON.stringify(text)}`;
}

/** The key attributes of a key or partition key of the slow log, which escapes stored keys. Null if it is cut short. */
export function loggedKey({ key }, logged) {
  const fromHex = (digits) => String.fromCharCode(parseInt(digits, 16));
  const unescaped = (_, digits, sign) => (digits ? fromHex(digits) : (ESCAPES[sign] ?? sign));
  const stored = String.fromCharCode(...new TextEncoder().encode(logged)).replace(/\\x(..)|\\(.)/g, unescaped);
  const [, partition, sort] = /^[0-9a-f]{6}:([^/]+)(?:\/(.*))?$/s.exec(stored) ?? [];
  if (!partition || logged.endsWith("…")) return null;
  const members = [storedAttribute(key.partition, partition.replace(/%(25|2F)/g, (_, digits) => fromHex(digits)))];
  if (key.sort && sort) members.push(storedAttribute(key.sort, sort));
  return `{${members.join(",")}}`;
}

// The editor

/** Whether plain JSON would lose the type of one of these attributes, which are in DynamoDB JSON. */
function losesTypes(attributes) {
  const loses = (value) => LOST_TYPES.some((type) => type in value) || losesTypes(value.M ?? value.L ?? []);
  return Object.values(attributes).some(loses);
}

/** In plain JSON, a string under the name of an index's binary key would be taken for base64. */
function hasBinaryIndexKey({ indexes }, item) {
  const attributes = indexes.flatMap(({ key }) => [key.partition, key.sort]);
  return attributes.some((attribute) => attribute?.key_type === "binary" && attribute.name in item);
}

/** The text to edit, with a remark. Storing this text unchanged leaves the item as it is. */
async function draftOf({ values: [value] }, { bucket, key }) {
  const plain = "Plain JSON, or DynamoDB JSON for sets and binary values.";
  if (!value) return { text: JSON.stringify(key.attributes ?? {}, null, 2), remark: plain };
  const stored = await readStoredItem(bucket, key);
  const isExact = value.json && !losesTypes(stored) && !hasBinaryIndexKey(bucket.table, stored);
  if (isExact) return { text: JSON.stringify(value.json, null, 2), remark: plain };
  const remark = "This is DynamoDB JSON, which keeps the types of the item's sets and binary values.";
  return { text: JSON.stringify(stored, null, 2), remark };
}

/** Buttons that put or delete an item. Both writes fail if the item has changed since `reply`. */
export function itemEditor(reply, target) {
  const { bucket, key, title, onWritten } = target;
  const version = reply.values.length ? reply.version : null;
  const [controls, outcome] = [h("div", { class: "stack" }), h("div", { class: "outcome" })];
  const submit = submitter(controls, outcome);
  const button = (text, onclick, tone) => h("button", { class: tone, onclick }, text);
  const actions = (...children) => h("div", { class: "actions" }, children);
  const show = (...children) => {
    outcome.replaceChildren();
    controls.replaceChildren(...children);
    controls.querySelector("textarea, button").focus();
  };
  const close = () => show(choices());
  const cancel = () => button("Cancel", () => dropDrafts() && close());
  const edit = async () => {
    const { text, remark } = await draftOf(reply, target);
    const area = h("textarea", { "aria-label": "Item", rows: 12, spellcheck: "false" }, text);
    holdsDraft(area, title, () => (area.value === text ? null : area.value), close);
    // The node gets the text itself, since a parser here could round its numbers.
    const save = () => submit(() => putItem(bucket, key, version, area.value).then(onWritten));
    show(area, actions(button("Save", save, "primary"), cancel(), muted(remark)));
  };
  const askToDelete = () => {
    const remove = () => submit(() => deleteItem(bucket, key, version).then(onWritten));
    // The question takes the place of the button Delete, so that the answer does not appear under the pointer.
    const question = h("p", { class: "question" }, "Delete this item with all its attributes?");
    show(question, actions(cancel(), button("Delete this item", remove, "danger")));
  };
  const choices = () =>
    actions(
      button(version ? "Edit" : "Create item", () => submit(edit)),
      version && button("Delete", askToDelete),
    );
  controls.append(choices());
  return [controls, outcome];
}
