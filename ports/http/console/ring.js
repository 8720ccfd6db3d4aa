// The ring: who owns each partition, in which zone, and how the layout changes.

import { badge, card, count, empty, h, muted, nodeName, plural, svg, table } from "./dom.js";
import { membersOf } from "./nodes.js";

const COLOURS = 8;
const [OUTER_RADIUS, INNER_RADIUS, TRACK_GAP] = [99, 54, 2];
// By the number of a phase.
const PHASES = ["announced", "writing both", "copying", "reading new", "closing", "stable"];

/** The owners of each partition, and the members with their shares. The rest of a preference list are fallbacks. */
function ownership(state) {
  // The ring shows the keyspace with the most replicas.
  const keyspaces = state.ring.keyspaces ?? state.buckets.map(({ bucket }) => ({ n: bucket.n, owners: [] }));
  const widest = keyspaces.reduce((widest, other) => (other.n > widest.n ? other : widest), { n: 1, owners: [] });
  const n = Math.min(widest.n, state.ring.members.length);
  const owners = (widest.owners.length > 0 ? widest.owners : state.ring.owners).map((list) => list.slice(0, n));
  const down = membersOf(state)
    .filter(({ isUp }) => !isUp)
    .map(({ node }) => node);
  const members = state.ring.members.map(({ node, zone }) => ({
    node,
    zone,
    isUp: !down.includes(node),
    owned: owners.filter((list) => list.includes(node)).length,
    first: owners.filter((list) => list[0] === node).length,
  }));
  return { n, owners, members, down, zones: [...new Set(members.map(({ zone }) => zone))].sort() };
}

/** The class that colours a member. `view` is "zones", the name of the one node to show, or nothing. */
function paintOf({ members, zones }, member, view) {
  if (view?.startsWith("node-") && view !== nodeName(member.node)) return "paint-none";
  if (!member.isUp) return "paint-down";
  return `paint-${(view === "zones" ? zones.indexOf(member.zone) : members.indexOf(member)) % COLOURS}`;
}

/** The arc from partition `start` up to partition `end`. */
function arc(radius, start, end, partitions) {
  const point = (step) => {
    const angle = (2 * Math.PI * step) / partitions;
    return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
  };
  // In quarters: an arc that ends where it starts is not drawn, and half a circle is sensitive to rounding.
  const quarter = (number) => `A${radius} ${radius} 0 0 1 ${point(start + ((end - start) * number) / 4)}`;
  return `M${point(start)}${[1, 2, 3, 4].map(quarter).join("")}`;
}

/** The arcs of one node on a track, which names a node for each partition. */
function arcsOn(track, radius, node) {
  const starts = [...track.keys()].filter((index) => track[index] === node && track[index - 1] !== node);
  const ends = [...track.keys()].filter((index) => track[index] === node && track[index + 1] !== node);
  return starts.map((start, run) => arc(radius, start, ends[run] + 1, track.length));
}

/** One track for each place in the preference list, the first owner outermost; one path for each member. */
function wheel(state, layout, view) {
  const { n, owners, members } = layout;
  // In hash order the owners alternate, and the picture is noise. Grouped, it shows shares and shared fate.
  const grouped = owners.toSorted((a, b) => a.map((node, place) => node - b[place]).find(Boolean) ?? 0);
  const pitch = (OUTER_RADIUS - INNER_RADIUS) / n;
  const tracks = Array.from({ length: n }, (_, place) => grouped.map((list) => list[place]));
  const arcs = (node) => tracks.flatMap((track, place) => arcsOn(track, OUTER_RADIUS - pitch * (place + 0.5), node));
  const path = (member) =>
    svg(
      "path",
      { class: paintOf(layout, member, view), "stroke-width": pitch - TRACK_GAP, d: arcs(member.node).join("") },
      svg("title", {}, nodeName(member.node)),
    );
  return svg(
    "svg",
    {
      class: "wheel",
      viewBox: "-100 -100 200 200",
      role: "img",
      "aria-label": `${plural(owners.length, "partition")} with ${plural(n, "owner")} each`,
    },
    members.map(path),
    svg("text", { class: "big", y: -2 }, count(owners.length)),
    svg("text", { y: 11 }, "partitions"),
    svg("text", { y: 22 }, `n = ${n} · epoch ${state.ring.epoch}`),
  );
}

function swatch(layout, member, view) {
  return h("span", { class: `swatch ${paintOf(layout, member, view)}` });
}

/** How many partitions have how many owners up: the margin that is left. */
function margins({ n, owners, down }) {
  const upCounts = owners.map((list) => list.filter((node) => !down.includes(node)).length);
  const line = (up) => {
    const partitions = plural(upCounts.filter((other) => other === up).length, "partition");
    const tone = up === n ? "good" : up > n / 2 ? "warn" : "bad";
    return h("li", { "data-key": up }, badge(tone, `${up} of ${n} owners up`), muted(partitions));
  };
  return h("ul", { class: "margins" }, [...new Set(upCounts)].sort((a, b) => a - b).map(line));
}

export function ringSummary(state) {
  if (!state.ring || !state.buckets) return empty("Loading…");
  const layout = ownership(state);
  const entry = (member) => h("li", {}, swatch(layout, member), nodeName(member.node), !member.isUp && muted(" down"));
  return [wheel(state, layout), h("ul", { class: "legend" }, layout.members.map(entry)), margins(layout)];
}

/** The open layout change, if there is one. */
export function layoutChange({ cluster }) {
  if (!cluster) return null;
  const { view, moving, waits_for, draining } = cluster;
  const isStable = PHASES[view.phase] === "stable";
  if (isStable && draining.length === 0) return null;
  const names = (nodes) => nodes.map(nodeName).join(", ");
  const step = (phase, index) =>
    h("li", { class: index < view.phase && "done", "aria-current": index === view.phase && "step" }, phase);
  const sentences = [
    !isStable && `The rebalance transfers ${plural(moving, "slice")}.`,
    waits_for.length > 0 && `This phase waits for ${names(waits_for)}.`,
    draining.length > 0 && `Still draining: ${names(draining)}.`,
  ];
  return card(
    "Layout change",
    `to epoch ${view.epoch}`,
    h("ol", { class: "phases" }, PHASES.map(step)),
    h("p", {}, sentences.filter(Boolean).join(" ")),
  );
}

function ownerTable(layout, view) {
  const name = ({ node }) =>
    h("a", { href: `#ring/${nodeName(node)}`, "aria-current": view === nodeName(node) && "true" }, nodeName(node));
  const columns = [
    {
      title: "Node",
      cell: (member) => [swatch(layout, member, view), name(member), !member.isUp && [" ", badge("bad", "down")]],
    },
    { title: "Zone", cell: ({ zone }) => zone || null },
    { title: "Partitions", class: "number", cell: ({ owned }) => count(owned) },
    { title: "First owner of", class: "number optional", cell: ({ first }) => count(first) },
    {
      title: "Share of keys",
      class: "number",
      cell: ({ owned }) => `${count((100 * owned) / layout.owners.length)} %`,
    },
  ];
  return table(columns, layout.members, ({ node }) => node);
}

const EVENTS = {
  Joined: ({ node }) => `${nodeName(node)} joined`,
  Left: ({ node }) => `${nodeName(node)} left`,
  Lost: ({ node }) => `${nodeName(node)} was force-removed`,
  Cancelled: ({ epoch }) => `epoch ${epoch} was cancelled`,
  Capacity: ({ node, capacity }) => `${nodeName(node)} has capacity ${capacity}`,
  Zone: ({ node, zone }) => `${nodeName(node)} is in zone “${zone}”`,
};

function layoutHistory(records) {
  if (!records) return empty("Loading…");
  if (records.length === 0) return empty("The layout has not changed yet.");
  const describe = (event) => Object.entries(event).map(([kind, fields]) => EVENTS[kind]?.(fields) ?? kind);
  const columns = [
    { title: "Epoch", cell: ({ epoch }) => count(epoch) },
    { title: "Committed", cell: ({ committed_ms }) => new Date(committed_ms).toLocaleString() },
    { title: "Changes", class: "prose", cell: ({ events }) => events.flatMap(describe).join(", ") },
    { title: "Replicas moved", class: "number optional", cell: ({ moved }) => count(moved) },
  ];
  return table(columns, records.toReversed(), ({ epoch }) => epoch);
}

export function ringPage(state, view) {
  if (!state.ring || !state.buckets) return empty("Loading…");
  const layout = ownership(state);
  const choice = (href, isCurrent, text) => h("a", { href, "aria-current": isCurrent && "true" }, text);
  const choices = h(
    "span",
    { class: "choices" },
    choice("#ring", !view, "By node"),
    choice("#ring/zones", view === "zones", "By zone"),
  );
  const caption =
    "Partitions are grouped by their owners, with the first owner outermost. Nodes that are down are red.";
  return [
    layoutChange(state),
    h(
      "div",
      { class: "columns even", "data-key": "ring" },
      card(
        "Ring",
        layout.zones.some(Boolean) || view ? choices : null,
        wheel(state, layout, view),
        h("p", { class: "muted" }, caption),
      ),
      h(
        "div",
        { class: "stack" },
        card("Owners", "choose a node to see its partitions", ownerTable(layout, view), margins(layout)),
        card("Layout history", null, layoutHistory(state.layouts)),
      ),
    ),
  ];
}
