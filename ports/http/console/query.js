// Queries of one partition key, in a table or another partitioned bucket.

import { queryPartition } from "./api.js";
import { card, empty, failure, h, pager, patch, table } from "./dom.js";
import { typedItemKey } from "./tables.js";
import { keyLabel, listedKey, preview, typedBytes } from "./values.js";

const PAGE_ITEMS = 20;

function textInput(required) {
  return h("input", { required, autocomplete: "off", autocapitalize: "none", spellcheck: "false" });
}

export class QueryView {
  #partition = textInput(true);
  #bounds = { prefix: textInput(false), start: textInput(false), end: textInput(false) };
  #labels = {
    prefix: h("label", { class: "grow" }, "Sort key prefix", this.#bounds.prefix),
    start: h("label", { class: "grow" }, "From sort key", this.#bounds.start),
    end: h("label", { class: "grow" }, "Before sort key", this.#bounds.end),
  };
  #isReverse = h("input", { type: "checkbox" });
  #form = h(
    "form",
    { class: "lookup query", onsubmit: (event) => this.#submit(event) },
    h("label", { class: "grow" }, "Partition key", this.#partition),
    Object.values(this.#labels),
    h("label", { class: "check" }, this.#isReverse, "reverse"),
    h("button", { class: "primary" }, "Query"),
  );
  #items = h("div", { class: "stack outcome" });
  root = card("Query", "the items of one partition key, by sort key", this.#form, this.#items);
  #onChoose;
  #bucket = null;
  /** The submitted query. A cursor belongs to this query, whatever the form holds by now. */
  #asked = null;
  #cursor = null;
  // Only the latest request may show its reply.
  #latest = 0;

  constructor(onChoose) {
    this.#onChoose = onChoose;
  }

  open(bucket) {
    this.#bucket = bucket;
    this.#asked = null;
    this.#latest += 1;
    this.#form.reset();
    this.#items.replaceChildren();
    this.root.hidden = !bucket.partitioned;
    const key = bucket.table?.key;
    this.#partition.placeholder = key?.partition.name ?? "";
    for (const [name, label] of Object.entries(this.#labels)) {
      label.hidden = Boolean(key) && (!key.sort || (name === "prefix" && key.sort.key_type === "number"));
      this.#bounds[name].placeholder = key?.sort?.name ?? "";
    }
  }

  refresh() {
    if (this.#asked) this.#show(this.#cursor);
  }

  #submit(event) {
    event.preventDefault();
    const [schema, text] = [this.#bucket.table, this.#partition.value];
    this.#asked = {
      partition: schema ? typedItemKey(schema, text) : { bytes: typedBytes(text, false) },
      bounds: Object.entries(this.#bounds).map(([name, input]) => [name, input.value]),
      reverse: this.#isReverse.checked,
    };
    this.#show(null);
  }

  async #show(cursor) {
    const request = ++this.#latest;
    this.#cursor = cursor;
    const content = await queryPartition(this.#bucket, this.#asked, cursor, PAGE_ITEMS).then(
      (page) => this.#page(page, cursor),
      (error) => failure(error.message),
    );
    if (request === this.#latest) patch(this.#items, content);
  }

  #page({ items, next }, cursor) {
    const choice = (item) => {
      const key = listedKey(item.key, item.attributes);
      return h("button", { class: "link data", onclick: () => this.#onChoose(key) }, keyLabel(key));
    };
    const columns = [
      { title: "Key", class: "wide", cell: choice },
      { title: "Value", cell: ({ values }) => h("div", { class: "data" }, preview(this.#bucket, values)) },
    ];
    return [
      pager(next, cursor, (wanted) => this.#show(wanted)),
      items.length
        ? table(columns, items, ({ key }) => JSON.stringify(key))
        : empty(next || cursor ? "No items on this page." : "No items."),
    ];
  }
}
