// The members: their state, disks, request rates and latencies.

import {
  NONE,
  badge,
  card,
  count,
  duration,
  facts,
  h,
  latency,
  muted,
  nodeName,
  plural,
  size,
  sum,
  table,
} from "./dom.js";
import { peak, sparkline } from "./history.js";

/** Each node that matters to an operator, with all that the feeds say about it. */
export function membersOf({ cluster, status, counters, health }) {
  const entryOf = (entries, node) => entries?.find((entry) => entry.node === node);
  const ids = new Set([
    ...(status ?? []).map(({ node }) => node),
    ...(cluster?.members ?? [])
      .filter((member) => member.state !== "Removed" || member.has_data)
      .map(({ node }) => node),
  ]);
  return [...ids]
    .sort((a, b) => a - b)
    .map((node) => {
      const [listed, asked] = [entryOf(cluster?.members, node), entryOf(status, node)];
      return {
        node,
        client: asked?.client ?? listed.client,
        zone: listed?.zone ?? "",
        membership: listed?.state ?? "Active",
        // Gossip takes many seconds to notice a failure, so it only speaks for nodes that were not asked.
        isUp: asked ? asked.reply !== null : listed.is_up,
        // A node's own status may blame its links for peers that are down, so the verdict decides.
        sickness: health?.causes?.find((cause) => cause.kind === "sick" && cause.node === node)?.sickness,
        error: asked?.error,
        status: asked?.reply,
        counters: entryOf(counters, node)?.reply,
      };
    });
}

function stateBadge({ isUp, membership, sickness, status }) {
  if (membership === "Removed") return badge("quiet", "removed");
  if (!isUp) return badge("bad", "down");
  if (sickness) return badge("warn", `sick: ${sickness.replace("_", " ")}`);
  if (status?.rebuild?.missing_slices) return badge("warn", "rebuilding");
  return membership === "Active" ? badge("good", "up") : badge("busy", membership.toLowerCase());
}

/** Transfers and hints stop below twice the reserve, and puts below the reserve. */
function freeDisk(disk) {
  if (!disk) return null;
  const free = size(disk.free_bytes);
  if (disk.free_bytes < disk.reserve_bytes) return badge("bad", `${free}: full`);
  return disk.free_bytes < 2 * disk.reserve_bytes ? badge("warn", `${free}: low`) : free;
}

/** All nodes share one scale, so that the odd one stands out. */
function trends({ history }, members, field, format) {
  const top = Math.max(...members.map(({ node }) => peak(history, node, field) ?? 0));
  return ({ node }) =>
    h(
      "span",
      { class: "trend" },
      sparkline(history, node, field, top),
      h("span", {}, format(history.latest(node, field)) ?? NONE),
    );
}

export function nodesCard(state) {
  const members = membersOf(state);
  const name = ({ node, client }) => [h("strong", {}, nodeName(node)), h("small", {}, client)];
  const columns = [
    { title: "Node", cell: name },
    { title: "State", cell: stateBadge },
    members.some(({ zone }) => zone) && { title: "Zone", class: "optional", cell: ({ zone }) => zone || null },
    { title: "Requests/s", class: "number", cell: trends(state, members, "rate", count) },
    { title: "Latency p99", class: "number", cell: trends(state, members, "p99", latency) },
    { title: "Data", class: "number optional", cell: ({ status }) => size(status?.disk?.data_bytes) },
    { title: "Free disk", class: "number optional", cell: ({ status }) => freeDisk(status?.disk) },
  ];
  const span = `last ${plural(Math.round(state.history.spanMs / 60_000), "minute")}`;
  return card(
    "Nodes",
    span,
    table(columns.filter(Boolean), members, ({ node }) => node),
  );
}

function clockOffset(clock) {
  if (!clock) return null;
  const text = clock.offset_ms === 0 ? "0 ms" : `${count(clock.offset_ms)} ms ${clock.is_ahead ? "ahead" : "behind"}`;
  return clock.offset_ms > clock.limit_ms ? badge("bad", text) : text;
}

const EXTENSION_STATES = {
  Shown: ["good", "running"],
  Silent: ["warn", "silent"],
  BackingOff: ["warn", "restarting"],
  Stalled: ["warn", "stalled"],
  Ended: ["bad", "ended"],
};

/** Only an extension that consumes a change feed has a lag. */
function extensionFacts({ extensions }) {
  const fact = ({ name, state, lag_ms }) => {
    const kind = typeof state === "string" ? state : Object.keys(state)[0];
    const [tone, text] = EXTENSION_STATES[kind] ?? ["quiet", kind];
    return [`Extension ${name}`, [lag_ms != null && `lag ${duration(lag_ms)} `, badge(tone, text)]];
  };
  return extensions.map(fact);
}

function nodeFacts({ status, counters }) {
  const fault = (number) => (number > 0 ? badge("warn", count(number)) : "0");
  const ofShards = (field) => sum(status.shards.map((shard) => shard[field]));
  const { disk, rebuild } = status;
  return facts([
    ["Rebuild", rebuild && `${count(rebuild.missing_slices)} of ${plural(rebuild.slices, "slice")} missing`],
    ["Version", status.version],
    ["Uptime", duration(status.uptime_ms)],
    ["Epoch", count(status.epoch)],
    ["Clock offset", clockOffset(status.clock)],
    ["Data", size(disk?.data_bytes)],
    ["Free disk", freeDisk(disk)],
    ["Disk reserve", size(disk?.reserve_bytes)],
    ["Records at last scrub", count(counters?.scrubbed?.records)],
    ["Tombstones at last scrub", count(counters?.scrubbed?.tombstones)],
    ["Requests in flight", count(ofShards("operations"))],
    ["Read repairs", count(counters?.coordinators.read_repairs)],
    ["Refused for overload", fault(ofShards("overloaded"))],
    ["Corrupt records", fault(ofShards("corrupt"))],
    ["Actor restarts", fault(status.restarts)],
    ...extensionFacts(status),
  ]);
}

/** What a node sees of its peers: a network partition shows as nodes that disagree. */
function peerLines({ peers }) {
  const troubled = peers.filter((peer) => peer.state !== "Up");
  const line = ({ node, state, state_ms, cause }) =>
    h(
      "p",
      { "data-key": node },
      badge(state === "Down" ? "bad" : "warn", `sees ${nodeName(node)} ${state.toLowerCase()}`),
      muted(` for ${duration(state_ms)}: ${cause}`),
    );
  return troubled.map(line);
}

function nodeCard(member) {
  const { node, status, error } = member;
  const body = status ? [nodeFacts(member), peerLines(status)] : h("p", {}, error ?? "The node is not in the layout.");
  return card(nodeName(node), stateBadge(member), body);
}

export function nodesPage(state) {
  return [nodesCard(state), h("div", { class: "cards", "data-key": "details" }, membersOf(state).map(nodeCard))];
}
