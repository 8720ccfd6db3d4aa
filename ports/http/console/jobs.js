// Background work: jobs with their progress, hinted handoff, and anti-entropy.

import { badge, bar, card, count, duration, empty, h, muted, nodeName, plural, size, table } from "./dom.js";

const NAMES = {
  Rebuild: "Rebuild",
  Hints: "Hinted handoff",
  Rebalance: "Rebalance",
  Cleanup: "Cleanup",
  Repair: "Anti-entropy",
  Gc: "Tombstone GC",
  Scrub: "Scrub",
  Index: "DynamoDB indexer",
  Compaction: "Compaction",
};
const TONES = { Idle: "quiet", Running: "busy", Throttled: "busy", Waiting: "quiet", Paused: "warn" };
// These jobs never end. On the first page they would only make the table flicker.
const ROUTINE = ["Repair", "Gc", "Scrub", "Index"];

const jobsOf = (reply) => reply.jobs.concat(reply.index ?? [], reply.compaction ?? []);

/** The rows that `rowsOf` finds in each member's reply, each with the member's id. */
function gather(entries, rowsOf) {
  return (entries ?? []).flatMap(({ node, reply }) => (reply ? rowsOf(reply).map((row) => ({ ...row, node })) : []));
}

function silentNote(entries) {
  const silent = (entries ?? []).filter(({ reply }) => !reply).map(({ node }) => nodeName(node));
  return silent.length > 0 && `no reply from ${silent.join(", ")}`;
}

function progress({ state, done, total }) {
  // The total is an estimate, which a job may exceed.
  if (state === "Idle" || done >= total) return null;
  return h("span", { class: "progress" }, bar(done / total, "Progress"), `${Math.floor((100 * done) / total)} %`);
}

function throughput({ state, bytes_per_second, limit }) {
  if (state === "Idle") return null;
  return [`${size(bytes_per_second)}/s`, limit !== null && h("small", {}, `limit ${size(limit)}/s`)];
}

function jobTable(jobs) {
  const order = Object.keys(NAMES);
  const columns = [
    {
      title: "Job",
      class: "prose",
      cell: ({ kind, waits_for }) => [
        h("strong", {}, NAMES[kind] ?? kind),
        waits_for && h("small", {}, `waits for ${waits_for}`),
      ],
    },
    { title: "Node", class: "name", cell: ({ node }) => nodeName(node) },
    { title: "State", cell: ({ state }) => badge(TONES[state], state.toLowerCase()) },
    { title: "Progress", cell: progress },
    { title: "Rate", class: "number optional", cell: throughput },
    { title: "ETA", class: "number", cell: ({ eta_ms }) => duration(eta_ms) },
  ];
  const sorted = jobs.toSorted((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind));
  return table(columns, sorted, ({ kind, node }) => `${kind} ${node}`);
}

/** The jobs that an operator waits for, or has paused. */
export function activeJobs({ jobs }) {
  if (!jobs) return empty("Loading…");
  // The indexer has a total only during a backfill.
  const isRoutine = ({ kind, total }) => ROUTINE.includes(kind) && !(kind === "Index" && total > 0);
  const matters = (job) => (isRoutine(job) ? job.state === "Paused" : job.state !== "Idle");
  const active = gather(jobs, jobsOf).filter(matters);
  return active.length ? jobTable(active) : empty("No rebuild, rebalance, cleanup or hinted handoff is running.");
}

export function pendingHints({ counters }) {
  return gather(counters, (reply) => reply.hints).filter(({ hints, dirty_slices }) => hints > 0 || dirty_slices > 0);
}

export function hintsCard(state) {
  const hints = pendingHints(state);
  const pending = ({ hints, dirty_slices }) => [
    count(hints),
    dirty_slices > 0 && h("small", {}, `and ${plural(dirty_slices, "dirty slice")}`),
  ];
  const columns = [
    { title: "For", cell: ({ owner }) => h("strong", {}, nodeName(owner)) },
    { title: "Kept by", class: "name", cell: ({ node }) => nodeName(node) },
    { title: "Hints", class: "number", cell: pending },
    { title: "Oldest", class: "number", cell: ({ oldest_ms }) => duration(oldest_ms) },
    { title: "Delivered/s", class: "number optional", cell: ({ per_second }) => count(per_second) },
    { title: "ETA", class: "number", cell: ({ eta_ms }) => duration(eta_ms) },
  ];
  const body = hints.length
    ? table(columns, hints, ({ node, owner }) => `${node} ${owner}`)
    : empty("No hints are pending.");
  return card("Hints", "writes that an owner has missed", body);
}

/** A node has every record that the other owners had at the time of its oldest proof. */
function proof({ slices }) {
  const unproven = slices.filter(({ complete_ms }) => complete_ms === null).length;
  if (unproven > 0) return badge("warn", `${count(unproven)} of ${plural(slices.length, "slice")} unproven`);
  return slices.length ? `${duration(Math.max(...slices.map(({ complete_ms }) => complete_ms)))} ago` : null;
}

function repairProblems({ peers, unreadable }) {
  const problems = peers.filter(({ error }) => error).map(({ peer, error }) => `${nodeName(peer)}: ${error}`);
  if (unreadable.length > 0) problems.unshift(`damaged files in ${plural(unreadable.length, "partition")}`);
  return problems.length ? problems.map((problem) => h("div", {}, problem)) : muted("none");
}

function repairCard({ repair }) {
  const columns = [
    { title: "Node", cell: ({ node }) => h("strong", {}, nodeName(node)) },
    { title: "Proven complete", cell: proof },
    { title: "Problems", class: "prose", cell: repairProblems },
  ];
  const body = repair
    ? table(
        columns,
        gather(repair, (reply) => [reply]),
        ({ node }) => node,
      )
    : empty("Loading…");
  return card("Anti-entropy", silentNote(repair), body);
}

export function jobsPage(state) {
  const routine = gather(state.jobs, jobsOf).filter(({ kind }) => ROUTINE.includes(kind));
  return [
    card("Jobs", silentNote(state.jobs), activeJobs(state)),
    h("div", { class: "columns even", "data-key": "replicas" }, hintsCard(state), repairCard(state)),
    state.jobs && card("Routine jobs", "these run for as long as a node does", jobTable(routine)),
  ];
}
