// The key explorer: lists keys, and shows a key's siblings with the timeline of the read.
// The live view of changes shows keys and values in the same way.

import { listKeys, readChanges, readKey } from "./api.js";
import { isOfNodes, mayRead, mayWrite, unreadableCard } from "./buckets.js";
import {
  badge,
  card,
  count,
  discardOpenDrafts,
  dropDrafts,
  empty,
  facts,
  failure,
  h,
  nodeName,
  pager,
  patch,
  plural,
  rescueDrafts,
  svg,
  table,
} from "./dom.js";
import { KeyHistory } from "./key_history.js";
import { mapCard } from "./maps.js";
import { QueryView } from "./query.js";
import { itemEditor, keyAttributes, keyExample, schemaCard, typedItemKey } from "./tables.js";
import { keyLabel, listedKey, preview, spell, typedBytes, valuesCard } from "./values.js";

const PAGE_KEYS = 50;
const CHANGES_MAX = 100;

// The explain timeline

/** An origin has 64 bits, of which a JSON number may keep only the leading ones. */
function dotText({ origin, counter }) {
  return `(${BigInt(origin.rawJSON ?? origin).toString(16).padStart(16, "0").slice(0, 8)}…,${counter})`;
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

function offeredBuckets({ me, buckets, showsOwnBuckets }, wanted) {
  const isListed = (name) => showsOwnBuckets || !isOfNodes(name) || name === wanted;
  return buckets.map(({ bucket }) => bucket.name).filter((name) => mayRead(me, name) && isListed(name));
}

/** Keeps its elements between rounds and visits. It reads only when asked to, because a read can cause read repair. */
export class KeyExplorer {
  #bucket = h("select", { id: "bucket", onchange: () => this.#switchBucket() });
  #key = h("input", { required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false" });
  #isHex = h("input", { type: "checkbox" });
  #hexChoice = h("label", { class: "check" }, this.#isHex, "in hex");
  #schema = h("div", { class: "stack" });
  #query = new QueryView((key) => this.#choose(key));
  #list = h("div", { class: "stack" });
  #result = h("div", { class: "stack", tabindex: -1 });
  #root = h(
    "div",
    { class: "stack", "data-key": "explorer" },
    this.#form(),
    this.#schema,
    h(
      "div",
      { class: "columns explorer" },
      card("Keys", "in hash order", this.#list),
      h("div", { class: "stack" }, this.#query.root, this.#result),
    ),
  );
  /** The policy of the bucket that is shown. */
  #shown = null;
  #isWritable = false;
  #cursor = null;
  // Only the latest request of each kind may show its reply.
  #latest = { list: 0, read: 0 };

  /** The name of the bucket for an address that has none: the bucket of the last visit, or the first one. */
  defaultBucket(state) {
    const names = offeredBuckets(state, this.#shown?.name);
    return names.find((name) => name === this.#shown?.name) ?? names.find((name) => !isOfNodes(name)) ?? names[0];
  }

  page(state, wanted) {
    const { me, buckets } = state;
    if (!wanted) {
      const command = h("code", {}, `cartwheel user grant ${me.user} read --bucket NAME`);
      return card(
        "No access",
        null,
        empty("You may not read any bucket. An administrator can change that with ", command, "."),
      );
    }
    const unreadable = unreadableCard(state, wanted);
    if (unreadable) {
      this.#close();
      return unreadable;
    }
    patch(
      this.#bucket,
      offeredBuckets(state, wanted).map((name) => h("option", { "data-key": name }, name)),
    );
    const { bucket } = buckets.find(({ bucket }) => bucket.name === wanted);
    this.#isWritable = mayWrite(me, wanted);
    // A bucket that was created again under its name has a new id, and may be of another kind.
    if (bucket.name !== this.#shown?.name || bucket.id !== this.#shown.id) this.#open(bucket);
    // The history may have been turned on or off.
    this.#shown = bucket;
    this.#schema.hidden = !bucket.table;
    patch(this.#schema, bucket.table && schemaCard(bucket.table));
    return this.#root;
  }

  #form() {
    return h(
      "form",
      { class: "card lookup", onsubmit: (event) => this.#submit(event) },
      h("div", { class: "field" }, h("label", { for: "bucket" }, "Bucket"), this.#bucket),
      h("label", { class: "grow" }, "Key", this.#key),
      this.#hexChoice,
      h("button", { class: "primary" }, "Read"),
    );
  }

  /** Only the address opens a bucket, so the list keeps naming the open one until then. */
  #switchBucket() {
    const name = this.#bucket.value;
    this.#bucket.value = this.#shown.name;
    location.hash = `keys/${name}`;
  }

  /** Forgets the bucket, and the replies that are still due. */
  #close() {
    rescueDrafts();
    this.#shown = null;
    this.#latest.list += 1;
    this.#latest.read += 1;
    this.#result.replaceChildren();
  }

  #open(bucket) {
    this.#close();
    this.#shown = bucket;
    this.#bucket.value = bucket.name;
    this.#key.placeholder = bucket.table ? keyExample(bucket.table) : "";
    this.#hexChoice.hidden = Boolean(bucket.table);
    this.#query.open(bucket);
    this.#result.replaceChildren(card("Values", null, empty("Choose a key, or type one.")));
    this.#list.replaceChildren(empty("Loading…"));
    this.#showKeys(null);
  }

  async #showKeys(cursor) {
    const request = ++this.#latest.list;
    this.#cursor = cursor;
    const content = await listKeys(this.#shown, cursor, PAGE_KEYS).then(
      (page) => this.#keyPage(page, cursor),
      (error) => [failure(error.message), pager(null, cursor, (wanted) => this.#showKeys(wanted))],
    );
    if (request === this.#latest.list) patch(this.#list, content);
  }

  #keyPage({ keys, attributes, next, incomplete }, cursor) {
    const item = (listed, index) => {
      const key = listedKey(listed, attributes[index]);
      const choice = { class: key.attributes && "wrapped", onclick: () => this.#choose(key) };
      return h("li", {}, h("button", choice, keyLabel(key)));
    };
    const warning = `Keys may be missing: too few owners replied for ${plural(incomplete.length, "partition")}.`;
    return [
      pager(next, cursor, (wanted) => this.#showKeys(wanted)),
      incomplete.length > 0 && h("p", { class: "notice warn", "data-key": "incomplete" }, warning),
      keys.length
        ? h("ul", { class: "keys", "data-key": `page ${cursor}` }, keys.map(item))
        : empty(next || cursor ? "No keys on this page." : "No keys."),
    ];
  }

  #choose(key) {
    if (!dropDrafts()) return;
    ({ text: this.#key.value, isHex: this.#isHex.checked } = spell(key));
    this.#read(key);
  }

  #submit(event) {
    event.preventDefault();
    if (!dropDrafts()) return;
    if (this.#shown.table) return this.#read(typedItemKey(this.#shown.table, this.#key.value));
    const bytes = typedBytes(this.#key.value, this.#isHex.checked);
    if (bytes) return this.#read({ bytes });
    this.#latest.read += 1;
    this.#result.replaceChildren(failure("A key in hex has two digits for each byte, as in 00ff."));
  }

  async #read(key, context, earlierRows) {
    const request = ++this.#latest.read;
    // Without the rows of a map, the page would shrink and scroll under the pointer.
    if (!earlierRows) this.#result.replaceChildren(card("Values", null, empty("Reading…")));
    const bucket = this.#shown;
    const content = await readKey(bucket, key, context).then(
      (reply) => [
        this.#valuesCard(bucket, key, reply, request, earlierRows),
        bucket.history_ms > 0 && new KeyHistory(bucket, key).root,
        reply.explain && explainCard(reply.explain),
      ],
      (error) => failure(error.message),
    );
    if (request !== this.#latest.read) return;
    this.#result.replaceChildren();
    patch(this.#result, content);
    // The items of a query may fill the screen above the result.
    if (bucket.partitioned && !earlierRows) this.#result.firstChild.scrollIntoView({ block: "nearest" });
  }

  #valuesCard(bucket, asked, reply, request, earlierRows) {
    const item = bucket.table && reply.values[0]?.json;
    const key = item ? { ...asked, attributes: keyAttributes(bucket.table, item) } : asked;
    const onWritten = async (context, rows) => {
      if (request !== this.#latest.read) return;
      discardOpenDrafts();
      const reading = this.#read(key, context, rows);
      // The button that was pressed is gone, and the keyboard must not start over at the top.
      this.#result.focus({ preventScroll: true });
      this.#showKeys(this.#cursor);
      this.#query.refresh();
      await reading;
    };
    const title = `${spell(key).text} in ${bucket.name}`;
    const target = this.#isWritable && { bucket, key, title, onWritten };
    if (bucket.value_type === "map") return mapCard(key, reply, target, earlierRows);
    return valuesCard(key, reply, bucket.table && target && itemEditor(reply, target));
  }
}

// Changes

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
    const row = ({ key, attributes, kind, values }) => ({
      id: this.#rowsSeen++,
      at,
      key: listedKey(key, attributes),
      kind,
      value: preview(this.#bucket, values),
    });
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
      { title: "Key", class: "prose", cell: ({ key }) => keyLabel(key) },
      { title: "Value", class: "prose", cell: ({ value }) => value },
    ];
    const gap = `Changes around ${this.#skippedAt} are left out: the view fell behind, or the bucket was truncated.`;
    return card(
      "Changes",
      `the newest ${CHANGES_MAX} in ${this.#bucket.name}`,
      this.#error && failure(this.#error),
      this.#skippedAt && h("p", { class: "notice warn", "data-key": "gap" }, gap),
      this.#rows.length
        ? table(columns, this.#rows, ({ id }) => id)
        : !this.#error && empty(this.#cursor ? "Waiting for changes." : "Loading…"),
    );
  }
}
