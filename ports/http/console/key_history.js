// What happened to a key: its changes in the history of its bucket.

import { readHistory } from "./api.js";
import { badge, card, empty, failure, h, muted, patch, table } from "./dom.js";
import { preview } from "./values.js";

const ROWS_MAX = 100;
// A history has no index by key, so the nodes read the changes of all keys. A page takes them a quarter of a second.
const PAGES_MAX = 8;

const SPANS = [
  { title: "10 min", since: "10m", ms: 600_000 },
  { title: "1 h", since: "1h", ms: 3_600_000 },
  { title: "1 d", since: "1d", ms: 86_400_000 },
];
const WHOLE = { title: "All" };

const orNoValue = (text) => (text === undefined ? muted("no value") : h("span", { class: "data" }, text));

const COLUMNS = [
  { title: "Time", cell: ({ time_ms }) => new Date(time_ms).toLocaleString() },
  { title: "Cause", cell: ({ cause }) => badge(cause === "expiry" ? "quiet" : "busy", cause) },
  { title: "Old value", class: "prose", cell: ({ before }) => orNoValue(before) },
  { title: "New value", class: "prose", cell: ({ after }) => orNoValue(after) },
];

/** The card with the newest changes of one key. Each press of a button reads a bounded number of pages. */
export class KeyHistory {
  root = h("div", { class: "stack" });
  #bucket;
  #key;
  #spans;
  /** The read of the chosen span. A reply for an earlier read is dropped. */
  #read;

  constructor(bucket, key) {
    this.#bucket = bucket;
    this.#key = key;
    // The node refuses a time before the retention.
    this.#spans = [...SPANS.filter(({ ms }) => ms < bucket.history_ms), WHOLE];
    // Nobody changes a deleted bucket, so its last minutes would be empty.
    this.#begin(bucket.deletion ? WHOLE : this.#spans[0]);
  }

  #begin(span) {
    this.#read = { span, since: span.since, cursor: "", rows: [], found: 0, isComplete: false };
    this.#readOn(this.#read);
  }

  async #readOn(read) {
    Object.assign(read, { isBusy: true, error: null });
    this.#draw();
    try {
      for (let pages = 0; pages < PAGES_MAX && !read.isComplete; pages += 1) {
        const page = await readHistory(this.#bucket, this.#key, read);
        this.#add(read, page);
        if (read !== this.#read || !this.root.isConnected) break;
      }
    } catch (error) {
      read.error = error.message;
    }
    read.isBusy = false;
    this.#draw();
  }

  #add(read, { changes, cursor, is_caught_up }) {
    const shown = (value) => value && preview(this.#bucket, [value]);
    const row = (change) => {
      const { position, time_ms, cause } = change;
      return { position, time_ms, cause, before: shown(change.old), after: shown(change.new) };
    };
    read.rows = [...changes.slice(-ROWS_MAX).map(row).reverse(), ...read.rows].slice(0, ROWS_MAX);
    read.found += changes.length;
    read.cursor = cursor;
    read.isComplete = is_caught_up;
  }

  #draw() {
    const read = this.#read;
    const { rows, found, isBusy, isComplete, error } = read;
    const choice = (span) =>
      h("button", { "aria-pressed": String(span === read.span), onclick: () => this.#begin(span) }, span.title);
    const readOn = h("button", { class: "small", onclick: () => this.#readOn(read) }, "Read on");
    const incomplete = "The newest changes may be missing: a part of this time has not been read yet. ";
    const content = card(
      "What happened to this key",
      h("span", { class: "choices" }, this.#spans.map(choice)),
      error && failure(error),
      !isBusy && !isComplete && !error && h("p", { class: "notice warn", "data-key": "more" }, incomplete, readOn),
      isBusy && empty("Reading…"),
      rows.length > 0 && table(COLUMNS, rows, ({ position }) => position),
      isComplete && found === 0 && empty("The history has no change of this key in this time."),
      found > rows.length && h("p", { class: "muted" }, `The newest ${rows.length} of ${found} changes.`),
    );
    patch(this.root, content);
  }
}
