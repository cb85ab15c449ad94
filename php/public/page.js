/** Requests state.php again and again, one request at a time, and shows the answers. */

import { draw } from "./strip.js";
import { Watch } from "./watch.js";

const PAUSE_MS = 250;
const RETRY_MS = 100; // the pause after a bad answer
const TIMEOUT_MS = 10_000;
const TICK_MS = 100;
const TOLERATED_S = 1; // a shorter outage is not shown
const KEY = "redis-ha.costs";
const PENDING = { reason: "The last request has no answer yet." };

const element = (id) => document.getElementById(id);
const setText = (id, text) => {
  if (element(id).textContent !== text) element(id).textContent = text;
};
const clock = () => performance.now() / 1000;
const sleep = (ms) => new Promise((done) => setTimeout(done, ms));
const seconds = (s, digits = s < 10 ? 2 : 1) => `${s.toFixed(digits)}\u00a0s`;

const watch = new Watch(clock(), JSON.parse(sessionStorage.getItem(KEY) ?? "{}"));
let problem = PENDING; // the last bad answer
let ahead = 0; // server clock minus browser clock, in seconds
let state = "";
let shownChanges = "";

async function request() {
  // fetch() refuses a URL with a login, which a relative one would inherit from the page.
  const url = new URL("state.php", location.origin + location.pathname);
  const response = await fetch(url, { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) });
  const body = await response.json().catch(() => null);
  if (body !== null) return { isGood: response.ok, ...body };
  const reason =
    response.status === 503
      ? "This visitor’s session could not be read, or a replica did not confirm it (503)."
      : `The web server answers with status ${response.status}.`;
  return { isGood: false, reason };
}

async function visible() {
  if (!document.hidden) return;
  await new Promise((done) => document.addEventListener("visibilitychange", done, { once: true }));
  watch.resume(clock());
}

async function run() {
  for (;;) {
    await visible();
    const answer = await request().catch(() => ({ isGood: false, reason: "The web node does not answer." }));
    if (answer.isGood) showAnswer(answer);
    else recordProblem(answer);
    if (answer.changes) showChanges(answer.changes);
    tick();
    await sleep(answer.isGood ? PAUSE_MS : RETRY_MS);
  }
}

/** state.php reports a missing master at once. Other pages wait for one, and fail only after their deadline. */
function recordProblem(answer) {
  problem = answer;
  const isWaiting = answer.master === null && watch.last !== null && watch.without(clock()) < answer.deadline_s;
  if (!isWaiting) watch.fail();
}

function showAnswer(answer) {
  const gap = watch.without(clock());
  const isOther = watch.good(answer, clock());
  if (isOther) setText("said", `${answer.master.name} is master, after an outage of ${seconds(gap)}`);
  problem = PENDING;
  ahead = answer.now - Date.now() / 1000;
  sessionStorage.setItem(KEY, JSON.stringify(watch.costs));
  const steps = watch.steps ? `went back ${watch.steps} times` : "never went back";
  setText("web", answer.web);
  setText("count", String(answer.visitor.count));
  setText("steps", `since ${time(answer.visitor.since)}; ${steps}`);
  setText("where", answer.master.address);
  showSentinels(answer.sentinels);
}

function showSentinels(count) {
  setText("agreeing", count ? `${count.agreeing} of ${count.all}` : "–");
  const verb = count?.answering === 1 ? "answers" : "answer";
  setText("answering", count ? `${count.answering} ${verb}; a majority is ${count.majority}` : "the proxy’s status page does not answer");
}

/** Update everything that changes without an answer. */
function tick() {
  const now = clock();
  const without = watch.without(now);
  const isLate = without >= TOLERATED_S;
  if (isLate) showProblem(without);
  else if (watch.last !== null) showMaster(watch.last.master);
  setText("longest", seconds(Math.max(watch.longest, isLate ? without : 0)));
  setText("asked", `in ${duration(now - watch.since)} on this page`);
  draw(element("strip"), watch, now);
}

function showMaster({ name, since }) {
  setState("good", `${name} is master`);
  setText("clock", since === null ? "" : `since ${time(since)}, for ${duration(Date.now() / 1000 + ahead - since)}`);
}

function showProblem(without) {
  const cause = problem.master === null ? "No master" : "Failing";
  const summary = problem === PENDING ? "No answer" : cause;
  setState(watch.isFailing ? "none" : "slow", `${summary} for ${seconds(without, 1)}`, summary);
  setText("where", problem.reason);
  setText("clock", "");
  if (problem.sentinels) showSentinels(problem.sentinels);
}

/** Screen readers announce a new state once, not the time in the heading. */
function setState(kind, heading, summary = heading) {
  setText("master", heading);
  element("state").className = `state ${kind}`;
  if (state === summary) return;
  if (kind !== "good") setText("said", summary);
  state = summary;
  document.title = summary;
}

function showChanges(changes) {
  const content = JSON.stringify(changes.map(({ at }) => [at, watch.costs[at]]));
  if (content === shownChanges) return;
  shownChanges = content;
  element("changes").hidden = changes.length === 0;
  element("unchanged").hidden = changes.length > 0;
  element("changes").tBodies[0].replaceChildren(...changes.map(row));
}

function row({ at, from, to }) {
  const cost = watch.costs[at];
  const line = document.createElement("tr");
  for (const text of [time(at), from, to, cost === undefined ? "not open then" : seconds(cost)]) {
    line.insertCell().textContent = text;
  }
  return line;
}

function time(timestamp) {
  const date = new Date(timestamp * 1000);
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? date.toLocaleTimeString("sv") : date.toLocaleString("sv");
}

/** Return a duration with its two largest units, such as `2 h 5 min`. */
function duration(s) {
  const whole = Math.max(0, Math.floor(s));
  const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
  const first = units.findIndex(([size]) => whole >= size);
  if (first < 0) return "0 s";
  return units.slice(first, first + 2).map(([size, unit], place) => `${Math.floor((place ? whole % units[first][0] : whole) / size)} ${unit}`).join(" ");
}

setInterval(tick, TICK_MS);
run();
