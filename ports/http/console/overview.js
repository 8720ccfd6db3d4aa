// The first page: the verdict with its causes, and then the load, the nodes, the ring and the running jobs.

import { NONE, badge, card, count, duration, h, latency, plural, size, sum, withCode } from "./dom.js";
import { peak, sparkline } from "./history.js";
import { activeJobs, hintsCard, pendingHints } from "./jobs.js";
import { membersOf, nodesCard } from "./nodes.js";
import { layoutChange, ringSummary } from "./ring.js";

const VERDICTS = {
  healthy: { tone: "good", sign: "✓", title: "Healthy", meaning: "Nothing needs an operator." },
  degraded: { tone: "warn", sign: "!", title: "Degraded", meaning: "Every key is served, but something is wrong." },
  unavailable: { tone: "bad", sign: "✕", title: "Unavailable", meaning: "Requests for some keys fail." },
};
const UNKNOWN = { tone: "quiet", sign: "?", title: "Unknown" };

/** An old verdict is no verdict: "Healthy" must never outlive the connection. */
export function verdictOf({ isLive, health }) {
  return (isLive && VERDICTS[health.verdict]) || UNKNOWN;
}

function cause({ kind, node, job, extension, message, advice }) {
  const key = [kind, node, job, extension].join();
  return h("li", { "data-key": key }, h("strong", {}, message), h("span", {}, withCode(advice)));
}

/** A notice needs an operator's attention, but does not change the verdict. */
function notice(finding) {
  return cause({ ...finding, message: [badge("quiet", "notice"), " ", finding.message] });
}

function verdictCard(state) {
  const { tone, sign, title, meaning } = verdictOf(state);
  const { verdict, nodes, nodes_up, causes, notices = [] } = state.health;
  const findings = [...causes.map(cause), ...notices.map(notice)];
  const summary = meaning
    ? `${nodes_up} of ${plural(nodes, "node")} ${nodes_up === 1 ? "is" : "are"} up. ${meaning}`
    : `The last verdict was “${verdict}”, ${duration(Date.now() - state.heardAt)} ago.`;
  return h(
    "section",
    { class: `card verdict ${tone}`, "data-key": "verdict", "aria-label": "Verdict" },
    h("span", { class: "sign", "aria-hidden": "true" }, sign),
    h("div", {}, h("h2", {}, title), h("p", {}, summary), findings.length > 0 && h("ul", {}, findings)),
  );
}

function tile(title, value, remark, picture) {
  const head = h("div", { class: "card-head" }, h("h2", {}, title), h("span", { class: "muted" }, remark));
  return h(
    "section",
    { class: "card tile", "aria-label": title },
    head,
    h("p", { class: "figure" }, value ?? NONE),
    picture,
  );
}

function chartTile({ history }, title, field, format) {
  const highest = peak(history, "cluster", field);
  const remark = highest > 0 && `peak ${format(highest)}`;
  return tile(title, format(history.latest("cluster", field)), remark, sparkline(history, "cluster", field));
}

function dataTile(state) {
  const disks = membersOf(state).flatMap((member) => member.status?.disk ?? []);
  if (disks.length === 0) return tile("Data on disk");
  const least = Math.min(...disks.map((disk) => disk.free_bytes));
  const total = size(sum(disks.map((disk) => disk.data_bytes)));
  return tile(
    "Data on disk",
    total,
    `on ${plural(disks.length, "node")}`,
    h("p", { class: "muted" }, `${size(least)} free on the fullest`),
  );
}

export function overviewPage(state) {
  const more = (page, text) => h("a", { href: `#${page}` }, text);
  return [
    verdictCard(state),
    layoutChange(state),
    h(
      "div",
      { class: "tiles", "data-key": "tiles" },
      chartTile(state, "Requests/s", "rate", count),
      chartTile(state, "Latency p99", "p99", latency),
      chartTile(state, "Failures/s", "failures", count),
      dataTile(state),
    ),
    h(
      "div",
      { class: "columns", "data-key": "columns" },
      h(
        "div",
        { class: "stack" },
        nodesCard(state),
        card("Jobs", more("jobs", "All jobs"), activeJobs(state)),
        pendingHints(state).length > 0 && hintsCard(state),
      ),
      card("Ring", more("ring", "Owners and zones"), ringSummary(state)),
    ),
  ];
}
