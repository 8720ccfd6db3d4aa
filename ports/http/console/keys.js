// The key explorer: lists keys, and shows a key's siblings with the timeline of the read.
// The live view of changes shows keys and values in the same way.

import { fromBase64, listKeys, readChanges, readKey } from "./api.js";
import { mayRead } from "./buckets.js";
import { badge, card, count, empty, facts, h, muted, nodeName, patch, plural, size, svg, table } from "./dom.js";

const PAGE_KEYS = 50;
// A browser takes seconds to lay out megabytes of text.
const [TEXT_CHARACTERS_MAX, HEX_BYTES_MAX] = [65536, 4096];
const HEX_ROW = 16;
const [CHANGES_MAX, PREVIEW_LENGTH] = [100, 80];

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

/** A key as it can be typed: in hex if it has line breaks or invisible characters, which could pass for another key. */
function spell(key) {
  const text = asText(key);
  return text === null || /[\p{Cc}\p{Cf}]/u.test(text) ? { text: asHex(key), isHex: true } : { text, isHex: false };
}

/** The bytes of a typed key; null if it is not valid hex. */
function typedKey(text, isHex) {
  if (!isHex) return new TextEncoder().encode(text);
  const digits = text.replace(/\s/g, "");
  return /^([0-9a-f]{2})+$/i.test(digits) ? Uint8Array.from(digits.match(/../g), (pair) => parseInt(pair, 16)) : null;
}

function listedKey(listed) {
  return typeof listed === "string" ? new TextEncoder().encode(listed) : fromBase64(listed.base64);
}

function keyLabel(key) {
  const { text, isHex } = spell(key);
  return [isHex && muted("hex "), h("bdi", {}, text)];
}

// Values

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

/** A time to live can reach beyond the range of a `Date`. */
function expiryText(ms) {
  const time = new Date(ms);
  return `expires ${Number.isNaN(time.getTime()) ? "in the far future" : time.toLocaleString()}`;
}

function valueView({ value, content_type, metadata, expires_ms }, index, all) {
  const bytes = fromBase64(value);
  const expiry = expires_ms && expiryText(expires_ms);
  const view = h("article", { class: "value" });
  const draw = (isHex) => {
    const choice = (text, hex) =>
      h("button", { "aria-pressed": String(hex === isHex), onclick: () => draw(hex) }, text);
    const title = h("h3", {}, all.length > 1 ? `Sibling ${index + 1}` : "Value");
    const about = muted([size(bytes.length), content_type, expiry].filter(Boolean).join(" · "));
    const head = h(
      "div",
      { class: "card-head" },
      title,
      about,
      h("span", { class: "choices" }, choice("Text", false), choice("Hex", true)),
    );
    patch(view, head, valueBody(bytes, isHex), metadata.length > 0 && facts(metadata));
  };
  draw(asText(bytes) === null);
  return view;
}

function valuesCard(key, { values, context, version }) {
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
    version && h("p", { class: "context" }, muted("Version "), h("code", {}, version)),
    context && h("p", { class: "context" }, muted("Context "), h("code", {}, context)),
  );
}

// The explain timeline

/** An origin has 64 bits, of which a JSON number keeps only the leading ones. */
function dotText({ origin, counter }) {
  return `(${BigInt(origin).toString(16).padStart(16, "0").slice(0, 8)}…,${counter})`;
}

const STEPS = {
  Asked: () => ["quiet", "request sent"],
  Hedged: () => ["warn", "hedged request sent", "others were slow"],
  Same: () => ["good", "has the same record"],
  Answered: (dots) => ["good", "replied", dots.map(dotText).join(" ")],
  Absent: () => ["busy", "has no record"],
  Stale: () => ["warn", "was stale"],
  Repaired: () => ["busy", "read repair sent"],
  Stored: () => ["good", "stored the record"],
  StandsInFor: (owner) => ["warn", `is a fallback for ${nodeName(owner)}`],
  Failed: (reason) => ["bad", "failed", reason],
};

function describe(step) {
  const [kind, argument] = typeof step === "string" ? [step] : Object.entries(step)[0];
  const [tone, what, detail] = STEPS[kind]?.(argument) ?? ["quiet", kind];
  return { tone, what, detail };
}

/** A bar from the request to a replica until this event of the replica. */
function timeBar(event, events) {
  const end = Math.max(1, ...events.map(({ at_us }) => at_us));
  const position = ({ at_us }) => `${(2 + (96 * at_us) / end).toFixed(1)}%`;
  const first = events.find(({ node }) => node === event.node);
  return svg(
    "svg",
    { class: `timeline ${event.tone}`, "aria-hidden": "true" },
    svg("line", { x1: position(first), x2: position(event), y1: "50%", y2: "50%" }),
    svg("circle", { cx: position(event), cy: "50%", r: 4 }),
  );
}

function explainCard(explain) {
  const events = explain.events.map((event, index) => ({ ...event, ...describe(event.step), index }));
  const columns = [
    { title: "ms", class: "number", cell: ({ at_us }) => (at_us / 1000).toFixed(3) },
    { title: "Node", class: "name", cell: ({ node }) => nodeName(node) },
    { title: "Event", class: "prose", cell: ({ what, detail }) => [what, detail && h("small", {}, detail)] },
    { title: "Timeline", class: "wide optional", cell: (event) => timeBar(event, events) },
  ];
  const summary = facts([
    ["Coordinator", nodeName(explain.coordinator)],
    ["Forwarded by", explain.forwarded_by && nodeName(explain.forwarded_by)],
    ["Partition", String(explain.partition)],
    ["Owners", explain.owners.map(nodeName).join(", ")],
    ["Replies required", count(explain.required)],
    ["Epoch", count(explain.epoch)],
  ]);
  return card(
    "Explain",
    "how the replicas answered this read",
    summary,
    table(columns, events, ({ index }) => index),
  );
}

// The page

function failure(message) {
  return h("p", { class: "notice bad", role: "alert" }, message);
}

/** Keeps its elements between rounds and visits. It reads only when asked to, because a read can cause read repair. */
export class KeyExplorer {
  #bucket = h("select", { id: "bucket", onchange: () => (location.hash = `keys/${this.#bucket.value}`) });
  #key = h("input", { required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false" });
  #isHex = h("input", { type: "checkbox" });
  #list = h("div", { class: "stack" });
  #result = h("div", { class: "stack" });
  #root = h(
    "div",
    { class: "stack", "data-key": "explorer" },
    this.#form(),
    h("div", { class: "columns explorer" }, card("Keys", "in hash order", this.#list), this.#result),
  );
  #shownBucket = null;
  // Only the latest request of each kind may show its reply.
  #latest = { list: 0, read: 0 };

  page({ me, buckets }, wanted) {
    if (!buckets) return empty("Loading…");
    const names = buckets.map(({ bucket }) => bucket.name).filter((name) => mayRead(me, name));
    if (names.length === 0) {
      const command = h("code", {}, `cartwheel user grant ${me.user} read --bucket NAME`);
      return card(
        "No access",
        null,
        empty("You may not read any bucket. An administrator can change that with ", command, "."),
      );
    }
    patch(
      this.#bucket,
      names.map((name) => h("option", { "data-key": name }, name)),
    );
    const ordinary = names.find((name) => !name.startsWith("@"));
    const bucket = [wanted, this.#shownBucket, ordinary, names[0]].find((name) => names.includes(name));
    if (bucket !== this.#shownBucket) this.#open(bucket);
    return this.#root;
  }

  #form() {
    return h(
      "form",
      { class: "card lookup", onsubmit: (event) => this.#submit(event) },
      h("div", { class: "field" }, h("label", { for: "bucket" }, "Bucket"), this.#bucket),
      h("label", { class: "grow" }, "Key", this.#key),
      h("label", { class: "check" }, this.#isHex, "in hex"),
      h("button", { class: "primary" }, "Read"),
    );
  }

  #open(bucket) {
    this.#shownBucket = this.#bucket.value = bucket;
    this.#latest.read += 1;
    this.#result.replaceChildren(card("Values", null, empty("Choose a key, or type one.")));
    this.#list.replaceChildren(empty("Loading…"));
    this.#showKeys(null);
  }

  async #showKeys(cursor) {
    const request = ++this.#latest.list;
    const content = await listKeys(this.#shownBucket, cursor, PAGE_KEYS).then(
      (page) => this.#keyPage(page, cursor),
      (error) => [failure(error.message), this.#pager(null, cursor)],
    );
    if (request === this.#latest.list) patch(this.#list, content);
  }

  #keyPage({ keys, next, incomplete }, cursor) {
    const item = (listed) => {
      const key = listedKey(listed);
      return h("li", {}, h("button", { onclick: () => this.#choose(key) }, keyLabel(key)));
    };
    const warning = `Keys may be missing: too few owners replied for ${plural(incomplete.length, "partition")}.`;
    return [
      this.#pager(next, cursor),
      incomplete.length > 0 && h("p", { class: "notice warn", "data-key": "incomplete" }, warning),
      keys.length
        ? h("ul", { class: "keys", "data-key": `page ${cursor}` }, keys.map(item))
        : empty(next || cursor ? "No keys on this page." : "No keys."),
    ];
  }

  /** The buttons stay in place and focusable on the last page, so that the keyboard does not lose its position. */
  #pager(next, cursor) {
    return h(
      "div",
      { class: "pager" },
      h("button", { onclick: () => this.#showKeys(null) }, cursor ? "First page" : "Refresh"),
      h("button", { "aria-disabled": String(!next), onclick: () => next && this.#showKeys(next) }, "Next page"),
    );
  }

  #choose(key) {
    ({ text: this.#key.value, isHex: this.#isHex.checked } = spell(key));
    this.#read(key);
  }

  #submit(event) {
    event.preventDefault();
    const key = typedKey(this.#key.value, this.#isHex.checked);
    if (key) return this.#read(key);
    this.#latest.read += 1;
    this.#result.replaceChildren(failure("A key in hex has two digits for each byte, as in 00ff."));
  }

  async #read(key) {
    const request = ++this.#latest.read;
    this.#result.replaceChildren(card("Values", null, empty("Reading…")));
    const content = await readKey(this.#shownBucket, key).then(
      (reply) => [valuesCard(key, reply), reply.explain && explainCard(reply.explain)],
      (error) => failure(error.message),
    );
    if (request !== this.#latest.read) return;
    this.#result.replaceChildren();
    patch(this.#result, content);
  }
}

// Changes

function preview(values) {
  if (values.length !== 1) return values.length ? plural(values.length, "value") : null;
  const bytes = fromBase64(values[0].value);
  return (bytes.length <= PREVIEW_LENGTH && asText(bytes)) || size(bytes.length);
}

/** The newest changes of a bucket. The view polls once in each round, so a hidden page costs the nodes nothing. */
export class ChangeView {
  #bucket;
  #onBatch;
  #cursor = "";
  #rows = [];
  #rowsSeen = 0;
  #error = null;
  #skippedAt = null;
  #isBusy = false;

  constructor(bucket, onBatch) {
    this.#bucket = bucket;
    this.#onBatch = onBatch;
    this.poll();
  }

  async poll() {
    if (this.#isBusy) return;
    this.#isBusy = true;
    try {
      this.#add(await readChanges(this.#bucket, this.#cursor, CHANGES_MAX));
      this.#error = null;
    } catch (error) {
      if (error.status === 410) this.#skip();
      else this.#error = error.message;
    }
    this.#isBusy = false;
    this.#onBatch();
  }

  #add({ events, cursor, is_caught_up }) {
    const at = new Date().toLocaleTimeString();
    const row = ({ key, kind, values }) => ({ id: this.#rowsSeen++, at, key, kind, value: preview(values) });
    this.#rows = [...events.map(row).reverse(), ...this.#rows].slice(0, CHANGES_MAX);
    this.#cursor = cursor;
    // A view that worked through the backlog of a busy bucket would never be live again.
    if (events.length > 0 && !is_caught_up) this.#skip();
  }

  #skip() {
    this.#cursor = "";
    this.#skippedAt = new Date().toLocaleTimeString();
  }

  card() {
    const columns = [
      { title: "Seen", cell: ({ at }) => at },
      { title: "Event", cell: ({ kind }) => badge(kind === "put" ? "good" : "quiet", kind) },
      { title: "Key", class: "prose", cell: ({ key }) => keyLabel(listedKey(key)) },
      { title: "Value", class: "prose", cell: ({ value }) => value },
    ];
    const gap = `Changes around ${this.#skippedAt} are left out: the view fell behind, or the bucket was truncated.`;
    return card(
      "Changes",
      `the newest ${CHANGES_MAX} in ${this.#bucket}`,
      this.#error && failure(this.#error),
      this.#skippedAt && h("p", { class: "notice warn", "data-key": "gap" }, gap),
      this.#rows.length
        ? table(columns, this.#rows, ({ id }) => id)
        : !this.#error && empty(this.#cursor ? "Waiting for changes." : "Loading…"),
    );
  }
}
