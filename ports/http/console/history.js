// Request rates and latencies of the last minutes, from the differences of the nodes' counters.

import { sum, svg } from "./dom.js";

const KEPT_MS = 5 * 60_000;
const SHOWN_MIN_MS = 60_000;
// A point is the mean over this window: at a low rate, one second has too few requests for a percentile.
const WINDOW_MS = 5500;
// Samples further apart than this are not connected: the page was hidden, or the node did not reply.
const GAP_MS = 10_000;
const KINDS = ["get", "put", "delete"];
// The upper bounds of the node's latency histogram, in microseconds. One more bucket counts all slower requests.
const BOUNDS = [100, 250, 500, 1e3, 2500, 5e3, 1e4, 25e3, 5e4, 1e5, 25e4, 5e5, 1e6, 25e5, 5e6, 1e7];

const addUp = (lists) => lists[0].map((_, index) => sum(lists.map((list) => list[index])));

/** A node's counters as one list: gossip rounds, requests, failures, and then the latency histogram. */
function totalsOf({ gossip_rounds, coordinators: { requests, latencies } }) {
  const outcomes = KINDS.map((kind) => requests[kind]);
  return [
    // Gossip rounds are never shown. They grow on an idle node too, so their drop reveals every restart.
    gossip_rounds,
    sum(outcomes.flatMap(Object.values)),
    sum(outcomes.map((outcome) => outcome.overloaded + outcome.timed_out + outcome.unavailable)),
    ...addUp(KINDS.map((kind) => latencies[kind].counts)),
  ];
}

/** A node's requests and errors, by the name of their bucket. */
function bucketTotalsOf({ buckets = [] }) {
  return new Map(buckets.map(({ name, reads, writes, errors }) => [name, { requests: reads + writes, errors }]));
}

/** Interpolates within a bucket, as Prometheus does. Null without requests. */
function quantile(histogram, share) {
  let rank = share * sum(histogram);
  if (rank === 0) return null;
  for (const [index, upper] of BOUNDS.entries()) {
    const lower = BOUNDS[index - 1] ?? 0;
    if (rank <= histogram[index]) return lower + ((upper - lower) * rank) / histogram[index];
    rank -= histogram[index];
  }
  return BOUNDS.at(-1);
}

function pointOf(at, perSecond) {
  if (!perSecond) return { at, rate: null, failures: null, p99: null };
  const [, rate, failures, ...histogram] = perSecond;
  return { at, rate, failures, p99: quantile(histogram, 0.99) };
}

function continues(last, sample) {
  const elapsed = sample.at - last.at;
  return elapsed > 0 && elapsed <= GAP_MS && sample.totals.every((total, index) => total >= last.totals[index]);
}

export class History {
  #samples = new Map();
  #points = new Map();

  /** Adds the counters that the members reported at a time. */
  record(at, members) {
    const known = [];
    // The last samples of a removed member must not count for ever.
    this.#samples = new Map(members.map(({ node }) => [node, this.#samples.get(node)]));
    for (const { node, reply } of members) {
      const perSecond = this.#advance(node, reply && { at, totals: totalsOf(reply), buckets: bucketTotalsOf(reply) });
      this.#append(node, pointOf(at, perSecond));
      if (perSecond) known.push(perSecond);
    }
    this.#append("cluster", pointOf(at, known.length ? addUp(known) : null));
  }

  /** The points `{at, rate, failures, p99}` of a node id or of "cluster", the oldest first. Unknown values are null. */
  of(source) {
    return this.#points.get(source) ?? [];
  }

  latest(source, field) {
    return this.of(source).at(-1)?.[field] ?? null;
  }

  /** The "requests" or "errors" per second of a bucket, over all nodes. Null before the second sample. */
  bucketRate(name, field) {
    const total = (sample) => sample.buckets.get(name)?.[field] ?? 0;
    // A bucket that was deleted and created again counts from zero.
    const rate = (first, last) => (1000 * Math.max(0, total(last) - total(first))) / (last.at - first.at);
    const windows = [...this.#samples.values()].filter((window) => window.length > 1);
    return windows.length ? sum(windows.map((window) => rate(window[0], window.at(-1)))) : null;
  }

  /** The time that all charts span, so that they can be compared. It grows with the history. */
  get spanMs() {
    const points = this.of("cluster");
    return Math.max(SHOWN_MIN_MS, points.length && points.at(-1).at - points[0].at);
  }

  /** The growth per second of a node's totals; null if the sample is missing, or the first after a restart or a gap. */
  #advance(node, sample) {
    const earlier = this.#samples.get(node) ?? [];
    const last = earlier.at(-1);
    if (!sample || !last || !continues(last, sample)) {
      this.#samples.set(node, sample ? [sample] : []);
      return null;
    }
    const window = earlier.filter((old) => old === last || sample.at - old.at <= WINDOW_MS);
    this.#samples.set(node, [...window, sample]);
    const seconds = (sample.at - window[0].at) / 1000;
    return sample.totals.map((total, index) => (total - window[0].totals[index]) / seconds);
  }

  #append(source, point) {
    const kept = this.of(source).filter(({ at }) => at < point.at && point.at - at <= KEPT_MS);
    this.#points.set(source, [...kept, point]);
  }
}

/** Splits points into runs of known values. */
function runsOf(points, field) {
  const runs = [[]];
  for (const point of points) {
    if (point[field] === null) runs.push([]);
    else runs.at(-1).push(point);
  }
  return runs.filter((run) => run.length > 1);
}

export function peak(history, source, field) {
  const values = history
    .of(source)
    .map((point) => point[field])
    .filter((value) => value !== null);
  return values.length ? Math.max(...values) : null;
}

/** A chart of one field from zero to `top`. It is hidden from screen readers: the value stands beside it as text. */
export function sparkline(history, source, field, top = peak(history, source, field)) {
  const points = history.of(source);
  const x = (point) => (100 - (100 * (points.at(-1).at - point.at)) / history.spanMs).toFixed(2);
  const y = (point) => (29 - (26 * point[field]) / (top || 1)).toFixed(2);
  const line = (run) => `M${run.map((point) => `${x(point)} ${y(point)}`).join("L")}`;
  const area = (run) => `${line(run)}V30H${x(run[0])}Z`;
  const runs = runsOf(points, field);
  return svg(
    "svg",
    { class: `spark ${field}`, viewBox: "0 0 100 30", preserveAspectRatio: "none", "aria-hidden": "true" },
    svg("path", { class: "area", d: runs.map(area).join("") }),
    svg("path", { class: "line", d: runs.map(line).join("") }),
  );
}
