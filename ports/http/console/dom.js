// Builds elements and their texts, and updates the page in place.
// A string only ever becomes a text node or an attribute's value, so stored data can't turn into markup.

function toNodes(children) {
  const present = children.flat(Infinity).filter((child) => child != null && child !== false && child !== "");
  return present.map((child) => (child instanceof Node ? child : document.createTextNode(child)));
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element[name] = value;
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...toNodes(children));
  return element;
}

/** An HTML element. Children are elements, texts or arrays of them; null and false are left out. */
export function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Makes the children of `parent` look like `children`.
 * Nodes that stay are neither replaced nor moved, so focus, selection and scroll positions survive.
 * Give `data-key` to elements that come and go, so that they are not mistaken for their neighbours.
 */
export function patch(parent, ...children) {
  let old = parent.firstChild;
  for (const fresh of toNodes(children)) {
    const match = findMatch(old, fresh);
    if (match) {
      removeRange(old, match);
      update(match, fresh);
      old = match.nextSibling;
    } else {
      parent.insertBefore(fresh, old);
    }
  }
  removeRange(old, null);
}

function findMatch(first, fresh) {
  for (let old = first; old; old = old.nextSibling) {
    if (old.nodeName === fresh.nodeName && old.dataset?.key === fresh.dataset?.key) return old;
  }
  return null;
}

function removeRange(first, end) {
  while (first !== end) {
    const next = first.nextSibling;
    first.remove();
    first = next;
  }
}

function update(old, fresh) {
  if (old === fresh) return;
  if (old instanceof Text) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  old.onclick = fresh.onclick;
  patch(old, [...fresh.childNodes]);
}

// Parts that all pages share.

export const NONE = "–";

/** A titled section, with an optional remark or link beside the title. */
export function card(title, aside, ...children) {
  const head = h("div", { class: "card-head" }, h("h2", {}, title), aside && h("span", { class: "muted" }, aside));
  return h("section", { class: "card", "data-key": title, "aria-label": title }, head, children);
}

/** A table. A column is `{title, cell: (row) => content, class}`; `keyOf` names a row across updates. */
export function table(columns, rows, keyOf) {
  const headings = columns.map((column) => h("th", { scope: "col", class: column.class }, column.title));
  const cells = (row) => columns.map((column) => h("td", { class: column.class }, column.cell(row) ?? NONE));
  const body = rows.map((row) => h("tr", { "data-key": keyOf(row) }, cells(row)));
  return h("div", { class: "scroll" }, h("table", {}, h("thead", {}, h("tr", {}, headings)), h("tbody", {}, body)));
}

/** Names with their values; a pair without a value is left out. */
export function facts(pairs) {
  const fact = ([name, value]) => h("div", { "data-key": name }, h("dt", {}, name), h("dd", {}, value));
  return h("dl", { class: "facts" }, pairs.filter(([, value]) => value != null).map(fact));
}

/** A state in words; the tone (good, warn, bad, busy or quiet) only repeats it in colour. */
export function badge(tone, text) {
  return h("span", { class: `badge ${tone}` }, text);
}

export function muted(...children) {
  return h("span", { class: "muted" }, children);
}

export function empty(...children) {
  return h("p", { class: "empty" }, children);
}

export function failure(message) {
  return h("p", { class: "notice bad", role: "alert" }, message);
}

/** The buttons stay in place and focusable on the last page, so that the keyboard does not lose its position. */
export function pager(next, cursor, show) {
  return h(
    "div",
    { class: "pager", "data-repeatable": true },
    h("button", { onclick: () => show(null) }, cursor ? "First page" : "Refresh"),
    h("button", { "aria-disabled": String(!next), onclick: () => next && show(next) }, "Next page"),
  );
}

/** Runs one action of `controls` at a time. An error appears in `outcome`. */
export function submitter(controls, outcome) {
  // Text that is typed during a write would be neither written nor kept.
  controls.addEventListener("beforeinput", (event) => controls.ariaBusy === "true" && event.preventDefault());
  return async (action) => {
    if (controls.ariaBusy === "true") return;
    controls.ariaBusy = "true";
    outcome.replaceChildren();
    try {
      await action();
    } catch (error) {
      outcome.replaceChildren(failure(error.message));
    }
    controls.ariaBusy = "false";
  };
}

export function bar(fraction, label, tone = "busy") {
  return h("progress", { class: tone, max: 1, value: fraction.toFixed(3), "aria-label": label });
}

/** Sets the `commands` in a message of the node as code. */
export function withCode(text) {
  return text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
}

// Drafts: what the user has typed into an editor, and has not saved.

const editors = new WeakMap();
/** The drafts whose editors were closed by an event that the user could not be asked about. */
const rescued = new Set();

/** Registers an editor. `text()` is its draft, or null without a change; `discard()` drops the draft. */
export function holdsDraft(element, title, text, discard) {
  element.dataset.editor = "";
  editors.set(element, { element, title, text, discard });
  return element;
}

function openDrafts() {
  const open = Array.from(document.querySelectorAll("[data-editor]"), (element) => editors.get(element));
  return open.filter(({ text }) => text() !== null);
}

export function hasDrafts() {
  return rescued.size > 0 || openDrafts().length > 0;
}

function agreesToDrop(drafts) {
  const titles = drafts.map(({ title }) => title).join(", and to ");
  return drafts.length === 0 || confirm(`Discard your unsaved changes to ${titles}?`);
}

/** Drops the drafts of the editors that `isAffected` picks, if the user agrees. False if a draft has to stay. */
export function dropDrafts(isAffected = () => true) {
  const drafts = openDrafts().filter(({ element }) => isAffected(element));
  if (!agreesToDrop(drafts)) return false;
  for (const { discard } of drafts) discard();
  return true;
}

/** Like `dropDrafts`, with the rescued drafts. */
export function dropAllDrafts() {
  if (!agreesToDrop([...openDrafts(), ...rescued])) return false;
  discardOpenDrafts();
  forgetRescuedDrafts();
  return true;
}

/** Drops the open drafts without a question, for a caller that has saved them. */
export function discardOpenDrafts() {
  for (const { discard } of openDrafts()) discard();
}

/** Keeps the text of the open drafts, for a caller that has to close their editors. */
export function rescueDrafts() {
  for (const { title, text } of openDrafts()) rescued.add({ title, text: text() });
  discardOpenDrafts();
}

export function forgetRescuedDrafts() {
  rescued.clear();
}

export function rescuedDraftsCard(onChange) {
  const view = (draft) => {
    const onclick = () => {
      if (agreesToDrop([draft])) rescued.delete(draft);
      onChange();
    };
    const discard = h("button", { class: "small", onclick }, "Discard");
    const head = h("div", { class: "card-head" }, h("h3", {}, `Changes to ${draft.title}`), discard);
    return h("article", { class: "value" }, head, h("pre", {}, draft.text));
  };
  const cause = "the editor was closed, because its bucket was deleted or truncated, or your access ended";
  return rescued.size > 0 && card("Unsaved drafts", cause, [...rescued].map(view));
}

// Gestures

/**
 * Lets one gesture press one button. The first press may put another button under the pointer or into the focus,
 * so the second click of a double click and the repeats of a held Enter are dropped, except in `data-repeatable`.
 */
export function dropRepeatedPresses() {
  const drop = (event, controls) => {
    if (!event.target.closest(controls) || event.target.closest("[data-repeatable]")) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener("click", (event) => event.detail > 1 && drop(event, "button"), true);
  addEventListener("keydown", (event) => event.repeat && event.key === "Enter" && drop(event, "button, input"), true);
}

/** An input of one line would turn each line break into a space, and so name another key or field. */
export function refuseLineBreaks() {
  const refuse = (event, transfer) => {
    const input = event.target;
    if (input.type !== "text" || !/[\r\n][^\r\n]/.test(transfer.getData("text/plain"))) return;
    event.preventDefault();
    input.setCustomValidity("Nothing was inserted: the text has several lines, and this input holds one.");
    input.reportValidity();
    const clear = () => input.setCustomValidity("");
    for (const type of ["keydown", "input", "blur"]) input.addEventListener(type, clear, { once: true });
  };
  addEventListener("paste", (event) => refuse(event, event.clipboardData));
  addEventListener("drop", (event) => refuse(event, event.dataTransfer));
}

// Numbers as text. A missing number gives null, which a table shows as a dash.

const orNull = (format) => (value) => (value == null ? null : format(value));
const rounded = (value) => value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });

export const nodeName = (id) => `node-${id}`;
export const count = orNull(rounded);
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

export const size = orNull((bytes) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  return `${rounded(bytes / 1024 ** power)} ${units[power]}`;
});

export const latency = orNull((us) => {
  if (us < 1000) return `${Math.round(us)} µs`;
  return us < 1e6 ? `${rounded(us / 1000)} ms` : `${rounded(us / 1e6)} s`;
});

export const duration = orNull((ms) => {
  const seconds = Math.round(ms / 1000);
  const [minutes, hours, days] = [60, 3600, 86400].map((unit) => Math.floor(seconds / unit));
  if (days) return `${days} d ${hours % 24} h`;
  if (hours) return `${hours} h ${minutes % 60} min`;
  return minutes ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
});
