// The frame of the console: login, navigation, and whether the data is live.

import { Poller, forgetLogin, get, setLogin } from "./api.js";
import { bucketsPage, unreadableCard } from "./buckets.js";
import {
  badge,
  dropAllDrafts,
  dropDrafts,
  dropRepeatedPresses,
  empty,
  forgetRescuedDrafts,
  h,
  hasDrafts,
  muted,
  nodeName,
  patch,
  refuseLineBreaks,
  rescueDrafts,
  rescuedDraftsCard,
} from "./dom.js";
import { History } from "./history.js";
import { jobsPage } from "./jobs.js";
import { ChangeView, KeyExplorer } from "./keys.js";
import { nodesPage } from "./nodes.js";
import { overviewPage, verdictOf } from "./overview.js";
import { ringPage } from "./ring.js";
import { slowPage } from "./slow.js";

// A round that waits for a frozen member takes two seconds; data much older than that is not live.
const STALE_MS = 4000;
const RETRY_MS = 2000;
const ALWAYS_POLLED = ["health", "status", "counters", "cluster", "buckets"];

const PAGES = [
  { name: "overview", title: "Overview", draw: overviewPage, feeds: ["ring", "jobs"] },
  { name: "nodes", title: "Nodes", draw: nodesPage, feeds: [] },
  { name: "ring", title: "Ring", draw: ringPage, feeds: ["ring", "layouts"] },
  { name: "jobs", title: "Jobs", draw: jobsPage, feeds: ["jobs", "repair"] },
  { name: "slow", title: "Slow", draw: slowPage, feeds: ["slow"] },
  { name: "buckets", title: "Buckets", draw: bucketsWithChanges, feeds: ["sizes"] },
  { name: "keys", title: "Keys", draw: keysPage, feeds: [] },
];

const main = document.querySelector("main");
const loginForm = document.querySelector("#login");
const loginError = document.querySelector("#login-error");
const notice = document.querySelector("#notice");
const pages = document.querySelector("#pages");
const session = document.querySelector("#session");

/** Everything that the console knows, with the last reply of each feed under the feed's name. Null before a login. */
let state = null;
/** The user of the last login, who alone may see the drafts that outlived it. */
let lastUser = null;

/** The address that is shown: `#PAGE` or `#PAGE/ARGUMENT`. `location.hash` changes before the console is told. */
let address = location.hash;

function route() {
  const [name, ...rest] = address.slice(1).split("/");
  return { page: PAGES.find((page) => page.name === name) ?? PAGES[0], argument: unescaped(rest.join("/")) };
}

function unescaped(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function keysPage(state, wanted) {
  if (!state.buckets) return empty("Loading…");
  const name = wanted || state.explorer.defaultBucket(state);
  // The address must name the bucket, or another bucket would take its place after a deletion or a reload.
  if (name && !wanted && address === location.hash) {
    address = `#keys/${name}`;
    history.replaceState(null, "", address);
  }
  return state.explorer.page(state, name);
}

function bucketsWithChanges(state, name) {
  const list = bucketsPage(state, toggleOwnBuckets);
  if (!name || !state.buckets) return list;
  const unreadable = unreadableCard(state, name);
  if (unreadable) {
    delete state.changes;
    return [unreadable, list];
  }
  const { bucket } = state.buckets.find(({ bucket }) => bucket.name === name);
  state.changes ??= new ChangeView(bucket, draw);
  return [state.changes.card(), list];
}

function toggleOwnBuckets() {
  state.showsOwnBuckets = !state.showsOwnBuckets;
  draw();
}

function wantedFeeds() {
  return [...ALWAYS_POLLED, ...route().page.feeds];
}

// Login

async function enter() {
  const me = await get("/api/v1/whoami");
  if (me.user !== lastUser) forgetRescuedDrafts();
  lastUser = me.user;
  const poller = new Poller(wantedFeeds, onRound);
  state = {
    me,
    poller,
    history: new History(),
    explorer: new KeyExplorer(),
    showsOwnBuckets: false,
    errors: {},
    heardAt: null,
    shownAt: Date.now(),
  };
  loginForm.hidden = true;
  loginForm.reset();
  draw();
  poller.poll();
}

function showLogin(message) {
  rescueDrafts();
  state?.poller.stop();
  state = null;
  forgetLogin();
  [main, notice, pages, session].forEach((part) => part.replaceChildren());
  document.title = "Log in · Cartwheel";
  loginError.textContent = message;
  loginForm.hidden = false;
  loginForm.elements.user.focus();
}

function logOut() {
  if (dropAllDrafts()) showLogin("");
}

async function logIn(event) {
  event.preventDefault();
  if (loginForm.ariaBusy === "true") return;
  const { user, password } = loginForm.elements;
  loginForm.ariaBusy = "true";
  loginError.textContent = "";
  setLogin(user.value, password.value);
  try {
    await enter();
    pages.querySelector("[aria-current]").focus();
  } catch (error) {
    showLogin(error.status === 401 ? "Wrong user or password." : error.message);
    password.select();
    password.focus();
  }
  loginForm.ariaBusy = "false";
}

/** A cluster without TLS has no users, and lets everyone in. */
async function start() {
  try {
    await enter();
  } catch (error) {
    if (error.status === 401) return showLogin("");
    patch(notice, h("p", { class: "notice bad" }, `${error.message} The console keeps trying.`));
    setTimeout(start, RETRY_MS);
  }
}

// Live data

function onRound({ at, replies, errors }) {
  if (Object.values(errors).some((error) => error.status === 401)) {
    return showLogin("Your login is no longer valid: the user was deleted, or the password was changed.");
  }
  Object.assign(state, replies, { errors });
  if (replies.counters) state.history.record(at, replies.counters);
  if (replies.health) state.heardAt = Date.now();
  if (replies.me) state.changes?.poll();
  draw();
}

/** "live"; "lost" if the node fails or is silent; "waiting" while the first reply after a pause is still due. */
function liveness() {
  const isRecent = (time) => Date.now() - time < STALE_MS;
  if (document.hidden) return "waiting";
  if (state.errors.me || state.errors.health) return "lost";
  if (isRecent(state.heardAt)) return "live";
  return isRecent(state.shownAt) ? "waiting" : "lost";
}

/** Links to where the other members serve their consoles by default: two ports above the client port. */
function otherConsoles() {
  const others = (state.status ?? []).filter(({ node, reply }) => reply && node !== state.me.node);
  const link = ({ node, client }) => {
    const address = client.replace(/\d+$/, (port) => Number(port) + 2);
    return [" ", h("a", { href: `${location.protocol}//${address}/`, rel: "noreferrer" }, nodeName(node))];
  };
  return others.length > 0 && [" Other nodes, at their default HTTP ports:", others.slice(0, 5).map(link)];
}

function lostNotice() {
  const error = state.errors.me ?? state.errors.health;
  const what = error?.status ? `replies with an error: ${error.message}` : "does not answer.";
  const since = state.heardAt && ` What you see is from ${new Date(state.heardAt).toLocaleTimeString()}.`;
  const headline = h("strong", {}, `Not live: ${nodeName(state.me.node)}, which serves this console, ${what}`);
  return h("p", { class: "notice bad" }, headline, since, " The console keeps trying.", otherConsoles());
}

function failedFeedsNotice() {
  const failed = Object.entries(state.errors).map(([name, error]) => `${name} (${error.message})`);
  return failed.length > 0 && h("p", { class: "notice warn" }, h("strong", {}, "Out of date: "), failed.join(", "));
}

// Drawing

function drawHeader(current, live) {
  const link = (page) => h("a", { href: `#${page.name}`, "aria-current": page === current && "page" }, page.title);
  const verdict = verdictOf(state);
  const { user, node } = state.me;
  document.title = `${verdict.title} · ${current.title} · Cartwheel`;
  patch(pages, PAGES.map(link));
  patch(
    session,
    h("span", { role: "status" }, badge(verdict.tone, verdict.title)),
    muted(`${live === "live" ? "live from" : "waiting for"} ${nodeName(node)}`),
    user !== null && [h("span", { class: "user" }, user), h("button", { onclick: logOut }, "Log out")],
  );
}

function draw() {
  if (!state) return;
  const { page, argument } = route();
  const live = liveness();
  state.isLive = live === "live";
  drawHeader(page, live);
  patch(notice, live === "lost" ? lostNotice() : failedFeedsNotice());
  main.classList.toggle("stale", !state.isLive);
  const content = state.heardAt ? page.draw(state, argument) : empty("Loading…");
  patch(main, h("h1", { class: "unseen" }, page.title), rescuedDraftsCard(draw), content);
}

function navigate() {
  // A change of the address can't be cancelled, only undone.
  if (!dropDrafts()) return history.pushState(null, "", address);
  address = location.hash;
  if (!state) return;
  // A feed that is no longer polled would be out of date when its page is opened again.
  const unwanted = PAGES.flatMap((page) => page.feeds).filter((name) => !wantedFeeds().includes(name));
  unwanted.forEach((name) => delete state[name]);
  delete state.changes;
  draw();
  // The link that was followed may be gone, and the keyboard must not start over at the top.
  if (document.activeElement === document.body) main.focus({ preventScroll: true });
  state.poller.pollAll();
}

function onVisibilityChange() {
  if (!state) return;
  state.shownAt = Date.now();
  draw();
  state.poller.pollAll();
}

dropRepeatedPresses();
refuseLineBreaks();
loginForm.addEventListener("submit", logIn);
addEventListener("hashchange", navigate);
addEventListener("beforeunload", (event) => {
  if (hasDrafts()) event.preventDefault();
});
document.addEventListener("visibilitychange", onVisibilityChange);
// A frozen node ends no round, so only a timer can notice that the data has grown old.
setInterval(() => state && !document.hidden && liveness() !== "live" && draw(), 500);
start();
