// Keeps a page up to date, and adds the theme switch, chart readouts and keyboard shortcuts.
// The pages work without it. It never turns text into markup, which the content security policy
// also forbids.
"use strict";

const REFRESH_INTERVAL_MS = 2000;
const INCOMPLETE_INTERVAL_MS = 500;
const REQUEST_TIMEOUT_MS = 10000;
// A page that has not been updated for this long says so, even while a request is pending.
const MAX_AGE_MS = 8000;
// How long approval buttons are disabled after their form has moved or appeared.
const SETTLE_DELAY_MS = 1000;
// How long a chart keeps the readout that the pointer selected.
const READOUT_HOLD_MS = 4000;
const THEMES = ["auto", "dark", "light"];
const SHORTCUTS = {
  o: "", s: "services", i: "incidents", a: "approvals", d: "changes", h: "hosts", p: "playbooks", l: "audit", c: "cluster",
};

const byId = (id) => document.getElementById(id);

// Theme

function applyTheme(theme) {
  document.documentElement.dataset.theme = theme;
  const button = byId("theme");
  if (button) {
    button.textContent = `Theme: ${theme}`;
    button.hidden = false;
  }
}

function savedTheme() {
  try {
    return THEMES.find((theme) => theme === localStorage.getItem("theme")) ?? "auto";
  } catch {
    return "auto";
  }
}

function switchTheme() {
  const theme = THEMES[(THEMES.indexOf(document.documentElement.dataset.theme) + 1) % THEMES.length];
  applyTheme(theme);
  try {
    localStorage.setItem("theme", theme);
  } catch {
    // Without storage, the choice lasts for this page.
  }
}

// Live updates

const pointed = { chart: null, at: 0 };

// Makes `old` look like `fresh`, and keeps what the visitor typed, unfolded or focused.
function patch(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  if (old === pointed.chart && Date.now() - pointed.at < READOUT_HOLD_MS) return;
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const key = (node) => `${node.nodeName}#${node.getAttribute?.("id") ?? ""}`;
  const unused = new Map();
  for (const child of old.childNodes) unused.set(key(child), [...(unused.get(key(child)) ?? []), child]);
  const wanted = [...fresh.childNodes].map((child) => {
    const match = unused.get(key(child))?.shift();
    if (match) patch(match, child);
    return match ?? child;
  });
  // Removing first means that no remaining node has to move, which would take its focus away.
  for (const nodes of unused.values()) nodes.forEach((node) => node.remove());
  let next = old.firstChild;
  for (const child of wanted) {
    if (child === next) next = next.nextSibling;
    else old.insertBefore(child, next);
  }
}

// A tap must not answer a plan that has just taken the place of another, or has just appeared.
function guardApprovals(update) {
  const forms = () => [...document.querySelectorAll("form[id^=answer-]")];
  const before = forms().map((form) => form.id);
  update();
  forms().forEach((form, place) => {
    if (before[place] === form.id) return;
    for (const button of form.querySelectorAll("button[name]")) {
      button.disabled = true;
      setTimeout(() => (button.disabled = false), SETTLE_DELAY_MS);
    }
  });
}

// Unlike DOMParser, a request for a document is allowed without a Trusted Types policy.
function load() {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", location.pathname + location.search);
    request.setRequestHeader("Hale-Refresh", "1");
    request.responseType = "document";
    request.timeout = REQUEST_TIMEOUT_MS;
    request.onloadend = () => resolve(request);
    request.send();
  });
}

const live = { updatedAt: Date.now(), failure: "", timer: 0, isLoading: false };

function showFreshness() {
  if (!byId("main").hasAttribute("data-live")) return;
  const isStale = live.failure !== "" || Date.now() - live.updatedAt > MAX_AGE_MS;
  const since = new Date(live.updatedAt).toISOString().slice(11, 19);
  const cause = live.failure || "Waiting for the node.";
  const text = isStale ? `This page is stale. It was last updated at ${since} UTC. ${cause}` : "";
  if (byId("stale").textContent !== text) byId("stale").textContent = text;
  byId("stale").hidden = !isStale;
  byId("freshness").textContent = isStale ? "Stale" : "Live";
  byId("freshness").className = isStale ? "badge bad" : "badge good";
}

async function refresh() {
  if (live.isLoading) return;
  if (!document.hidden) {
    live.isLoading = true;
    const request = await load();
    live.isLoading = false;
    const page = request.response;
    if (page?.getElementById("login")) return location.reload();
    if (request.status === 200 && page?.getElementById("main")) {
      // An error page that has recovered can turn out to be a page without updates.
      if (!page.getElementById("main").hasAttribute("data-live")) return location.reload();
      guardApprovals(() => ["main", "menu"].forEach((id) => patch(byId(id), page.getElementById(id))));
      document.title = page.title;
      Object.assign(live, { updatedAt: Date.now(), failure: "" });
    } else {
      const said = page?.querySelector("main [role=alert] strong")?.textContent;
      live.failure = `${said ?? "The node does not respond; any other node serves the same console."} Retrying.`;
    }
    showFreshness();
  }
  schedule();
}

function schedule() {
  clearTimeout(live.timer);
  const { live: isLive, incomplete } = byId("main").dataset;
  if (isLive === undefined) return;
  const isEarly = incomplete !== undefined && live.failure === "";
  live.timer = setTimeout(refresh, isEarly ? INCOMPLETE_INTERVAL_MS : REFRESH_INTERVAL_MS);
}

// Charts

function showReadout(event) {
  const svg = event.target.closest?.(".chart[data-readouts] svg");
  if (!svg) return;
  const [chart, box] = [svg.closest(".chart"), svg.getBoundingClientRect()];
  Object.assign(pointed, { chart, at: Date.now() });
  const x = ((event.clientX - box.left) / box.width) * 1000;
  const distance = (readout) => Math.abs(parseInt(readout, 10) - x);
  const nearest = chart.dataset.readouts.split("|").reduce((a, b) => (distance(b) < distance(a) ? b : a));
  chart.querySelector(".readout").textContent = nearest.slice(nearest.indexOf(" ") + 1);
  for (const end of ["x1", "x2"]) svg.querySelector(".cursor").setAttribute(end, parseInt(nearest, 10));
}

// Keyboard

let previousKey = "";

function onKey(event) {
  if (event.target.matches("input, select") || event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.querySelector("input[type=search]");
  if (event.key === "/" && search) {
    event.preventDefault();
    search.focus();
  } else if (previousKey === "g") {
    byId("menu").querySelector(`[href="/ui/${SHORTCUTS[event.key]}"]`)?.click();
  }
  previousKey = event.key;
}

// Start

// Logs in with a link of the form `/#token=…`, and removes the token from the history.
function useTokenLink() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!token) return;
  const form = byId("login");
  if (!form) return location.replace(`/ui/login${location.hash}`);
  history.replaceState(null, "", location.pathname + location.search);
  form.elements.token.value = token;
  form.submit();
}

// This runs before the first paint, so that a dark page does not flash white.
applyTheme(savedTheme());

document.addEventListener("DOMContentLoaded", () => {
  useTokenLink();
  if (!byId("main")) return;
  applyTheme(savedTheme());
  byId("theme").addEventListener("click", switchTheme);
  document.addEventListener("keydown", onKey);
  document.addEventListener("pointermove", showReadout);
  document.addEventListener("visibilitychange", () => {
    if (!document.hidden && byId("main").hasAttribute("data-live")) refresh();
  });
  setInterval(showFreshness, 1000);
  showFreshness();
  schedule();
});
