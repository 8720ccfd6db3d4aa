// Keys and values as text, as hex and as JSON.

import { fromBase64 } from "./api.js";
import { badge, card, empty, facts, failure, h, muted, patch, plural, size } from "./dom.js";

// A browser takes seconds to lay out megabytes of text.
const [TEXT_CHARACTERS_MAX, HEX_BYTES_MAX] = [65536, 4096];
const HEX_ROW = 16;
const PREVIEW_LENGTH = 160;
export const BAD_HEX = "A value in hex has two digits for each byte, as in 00ff.";
const SORTED_SET = "application/vnd.cartwheel.redis-zset";

// Bytes as text

/** The bytes as a string, or null if they are not UTF-8, or have control characters other than white space. */
function asText(bytes) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return /[^\P{Cc}\t\r\n]/u.test(text) ? null : text;
  } catch {
    return null;
  }
}

function asHex(bytes, separator = "") {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator);
}

function hexDump(bytes) {
  const printable = (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".");
  const line = (_, index) => {
    const offset = index * HEX_ROW;
    const row = bytes.subarray(offset, offset + HEX_ROW);
    return [
      offset.toString(16).padStart(4, "0"),
      asHex(row, " ").padEnd(3 * HEX_ROW - 1),
      Array.from(row, printable).join(""),
    ].join("  ");
  };
  return Array.from({ length: Math.ceil(bytes.length / HEX_ROW) }, line).join("\n");
}

/** JSON in one line, with escapes for invisible characters. */
function oneLine(json) {
  const escapeUnit = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(json).replace(/[\p{Cc}\p{Cf}]/gu, (found) => found.split("").map(escapeUnit).join(""));
}

// Keys: `{bytes}` as they are stored, or `{typed}` for the node to interpret. A table's key may have `attributes`.

/** A key as it can be typed: in hex if it has line breaks or invisible characters, which could pass for another key. */
export function spell({ bytes, typed, attributes }) {
  if (attributes) return { text: oneLine(attributes), isHex: false };
  if (!bytes) return { text: typed, isHex: false };
  const text = asText(bytes);
  return text === null || /[\p{Cc}\p{Cf}]/u.test(text) ? { text: asHex(bytes), isHex: true } : { text, isHex: false };
}

/** The bytes of a typed key; null if it is not valid hex. */
export function typedBytes(text, isHex) {
  if (!isHex) return new TextEncoder().encode(text);
  const digits = text.replace(/\s/g, "");
  if (digits === "" || digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g), (pair) => parseInt(pair, 16));
}

export function listedKey(listed, attributes) {
  const bytes = typeof listed === "string" ? new TextEncoder().encode(listed) : fromBase64(listed.base64);
  return { bytes, attributes };
}

export function keyLabel(key) {
  const { text, isHex } = spell(key);
  return [isHex && muted("hex "), h("bdi", {}, text)];
}

// Values. With `format=json` the node sends each value as `json`, as `text`, or as `value` in base64.

/** JavaScript puts the names that are integers first, so a sorted set must be sorted again. */
function namesByScore(members) {
  const score = (name) => Number(String(members[name].rawJSON ?? members[name]).replace("inf", "Infinity"));
  return Object.keys(members).sort((a, b) => score(a) - score(b) || (a < b ? -1 : 1));
}

function bytesOf({ value, text, json, content_type }) {
  if (json !== undefined) {
    const names = content_type === SORTED_SET && json instanceof Object ? namesByScore(json) : null;
    return new TextEncoder().encode(JSON.stringify(json, names, 2));
  }
  return text === undefined ? fromBase64(value) : new TextEncoder().encode(text);
}

/** A value in one short line, or its size if it is not text. */
function shortValue(value) {
  const text = value.json === undefined ? asText(bytesOf(value)) : oneLine(value.json);
  if (text === null) return size(bytesOf(value).length);
  return shortened(text);
}

function shortened(text) {
  return text.length > PREVIEW_LENGTH ? `${text.slice(0, PREVIEW_LENGTH)}…` : text;
}

/** A read returns a value for each field of a map, whose metadata has the field's type and name. */
export function fieldsOf(values) {
  return values.map((value) => {
    const [[type, name]] = value.metadata;
    const bytes = bytesOf(value);
    const text = asText(bytes);
    const shown = text ?? [muted("hex "), asHex(bytes.subarray(0, HEX_BYTES_MAX))];
    const isHex = text === null;
    const isCut = isHex && bytes.length > HEX_BYTES_MAX;
    const { expires_ms, content_type } = value;
    const short = shortValue(value);
    return { type, name, bytes, isHex, shown: [shown, isCut && "…"], short, expires_ms, content_type };
  });
}

/** The values of a key in one short line. */
export function preview(bucket, values) {
  if (values.length === 0) return null;
  if (bucket.value_type === "map") {
    const fields = fieldsOf(values).map(({ name, short }) => `${name}: ${short}`);
    return shortened(fields.join(", "));
  }
  return values.length === 1 ? shortValue(values[0]) : plural(values.length, "value");
}

function valueBody(bytes, isHex) {
  const text = isHex ? null : new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  const isCut = isHex ? bytes.length > HEX_BYTES_MAX : text.length > TEXT_CHARACTERS_MAX;
  const shown = isHex ? hexDump(bytes.subarray(0, HEX_BYTES_MAX)) : text.slice(0, TEXT_CHARACTERS_MAX);
  return [
    h("pre", { class: isHex && "hex" }, shown),
    isCut &&
      h(
        "p",
        { class: "muted" },
        "Only the beginning is shown: ",
        h("code", {}, "cartwheel get"),
        " returns the whole value.",
      ),
  ];
}

/** The bytes as the text of a text area, or null. A text area would turn each carriage return into a line feed. */
function asEditableText(bytes) {
  return bytes.includes(0x0d) ? null : asText(bytes);
}

/** A text area for any bytes, with a box that switches it between text and hex. */
export class BytesInput {
  area;
  hexChoice;
  /** Says why the bytes stay in hex. */
  remark = h("div", { class: "outcome" });
  #isHex = h("input", { type: "checkbox" });

  /** With `bytes`, the box converts the text. Without, the box only says how the typed text is meant. */
  constructor(attributes, bytes) {
    this.area = h("textarea", { autocapitalize: "none", spellcheck: "false", ...attributes });
    this.hexChoice = h("label", { class: "check" }, this.#isHex, "as hex");
    if (!bytes) return;
    this.#show(bytes, false);
    this.#isHex.onchange = () => this.#convert();
  }

  get isHex() {
    return this.#isHex.checked;
  }

  /** Null if the text is not valid hex. */
  get bytes() {
    return this.#bytesAs(this.isHex);
  }

  holds(bytes) {
    const own = this.bytes;
    return own?.length === bytes.length && own.every((byte, index) => byte === bytes[index]);
  }

  #bytesAs(isHex) {
    return isHex && this.area.value.trim() === "" ? new Uint8Array() : typedBytes(this.area.value, isHex);
  }

  #show(bytes, isHex) {
    const text = isHex ? null : asEditableText(bytes);
    this.area.value = text ?? asHex(bytes, " ");
    this.#isHex.checked = text === null;
  }

  #convert() {
    const wantsHex = this.isHex;
    const bytes = this.#bytesAs(!wantsHex);
    if (bytes) this.#show(bytes, wantsHex);
    else this.#isHex.checked = true;
    const cause = "These bytes have no exact form as text. To replace them with text, delete them first.";
    patch(this.remark, this.isHex !== wantsHex && failure(bytes ? cause : BAD_HEX));
  }
}

/** A time to live can reach beyond the range of a `Date`. */
export function expiryText(ms) {
  const time = new Date(ms);
  return `expires ${Number.isNaN(time.getTime()) ? "in the far future" : time.toLocaleString()}`;
}

function valueView(value, index, all) {
  const { content_type, metadata = [], expires_ms } = value;
  const bytes = bytesOf(value);
  // The bytes of a decoded value are not the stored ones, so their size and their hex would mislead.
  const isDecoded = value.json !== undefined;
  const expiry = expires_ms && expiryText(expires_ms);
  const view = h("article", { class: "value" });
  const draw = (isHex) => {
    const choice = (text, hex) =>
      h("button", { "aria-pressed": String(hex === isHex), onclick: () => draw(hex) }, text);
    const title = h("h3", {}, all.length > 1 ? `Sibling ${index + 1}` : "Value");
    const about = muted([!isDecoded && size(bytes.length), content_type, expiry].filter(Boolean).join(" · "));
    const head = h(
      "div",
      { class: "card-head" },
      title,
      about,
      !isDecoded && h("span", { class: "choices" }, choice("Text", false), choice("Hex", true)),
    );
    patch(view, head, valueBody(bytes, isHex), metadata.length > 0 && facts(metadata));
  };
  draw(!isDecoded && asText(bytes) === null);
  return view;
}

export function valuesCard(key, { values, context, version }, editor) {
  const isConflict = values.length > 1;
  const state = isConflict
    ? badge("warn", plural(values.length, "sibling"))
    : badge("quiet", values.length ? "1 value" : "not found");
  return card(
    "Values",
    state,
    h("p", { class: "key" }, keyLabel(key)),
    isConflict &&
      h(
        "p",
        { class: "muted" },
        "These values were written concurrently. A put with the context below replaces them all.",
      ),
    values.length ? values.map(valueView) : empty("The replicas that replied have no value for this key."),
    editor,
    version && h("p", { class: "context" }, muted("Version "), h("code", {}, version)),
    context && h("p", { class: "context" }, muted("Context "), h("code", {}, context)),
  );
}
