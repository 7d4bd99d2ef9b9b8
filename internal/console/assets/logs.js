// Logs as they are written: the newest lines stay in view, unless the viewer has scrolled up.

import { connect, morph } from "./live.js";

const $ = (selector, within = document) => within.querySelector(selector);
const pad = (n, digits = 2) => String(n).padStart(digits, "0");
const day = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const full = new Intl.DateTimeFormat(undefined, { dateStyle: "full", timeStyle: "long" });

// most lines are kept, and somewhat more while somebody reads old ones.
const most = 2000;
let unseen = 0;

// Times, in the viewer's zone

function clock(line) {
  const at = new Date(line.dataset.at);
  const time = `${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}.${pad(at.getMilliseconds(), 3)}`;
  const element = $(".at", line);
  if (!element) return;
  element.textContent = at.toDateString() === new Date().toDateString() ? time : `${day.format(at)} ${time}`;
  element.title = full.format(at);
}

function localizeForm() {
  for (const element of document.querySelectorAll("#filter .zone")) element.textContent = "";
  for (const field of document.querySelectorAll("#filter .between input")) {
    const utc = field.getAttribute("value");
    if (!utc) continue;
    const at = new Date(utc + "Z");
    field.value = new Date(at - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
  }
}

// Lines

const scroll = () => $("#scroll");
const atEnd = () => scroll().scrollHeight - scroll().scrollTop - scroll().clientHeight < 30;

function toEnd() {
  scroll().scrollTop = scroll().scrollHeight;
  unseen = 0;
  showNewest();
}

function showNewest() {
  const button = $("#newest");
  button.hidden = atEnd();
  if (button.hidden) unseen = 0;
  button.textContent = unseen ? `${unseen} new ${unseen === 1 ? "line" : "lines"} ↓` : "Newest lines ↓";
}

function add({ html, left }) {
  const lines = $("#lines");
  const follow = atEnd();
  const template = document.createElement("template");
  template.innerHTML = html;
  if (left) {
    const gap = document.createElement("li");
    gap.className = "gap";
    gap.textContent = `${left.toLocaleString()} lines were skipped because they arrived too fast. Use the search to narrow the output.`;
    lines.append(gap);
  }
  const first = lines.firstElementChild?.dataset.at ?? "";
  for (const line of [...template.content.children]) {
    if (document.getElementById(line.id) || line.dataset.at < first) continue;
    clock(line);
    let before = lines.lastElementChild; // the logs of several nodes do not arrive in order
    while (before && before.dataset.at > line.dataset.at) before = before.previousElementSibling;
    if (before) before.after(line);
    else lines.prepend(line);
    unseen++;
  }
  const keep = follow ? most : 3 * most;
  while (lines.childElementCount > keep) lines.firstElementChild.remove();
  if (follow) toEnd();
  else showNewest();
}

function state(name, text) {
  $("#live").className = "condition " + name;
  $("#live").textContent = text;
}

const restart = connect(() => {
  const lines = $("#lines");
  if (!("live" in lines.dataset)) return null;
  const address = new URL("logs/lines" + location.search, document.baseURI);
  address.searchParams.set("since", lines.lastElementChild?.dataset.at ?? lines.dataset.since);
  for (const name of ["stack", "service", "task", "what"]) { // as the page understood them
    address.searchParams.set(name, $("#filter").elements[name]?.value ?? "");
  }
  state("healthy", "live");
  return address;
}, add, (why) => state("stopped", why));

// Choices change the lines, and leave the focus where it is.

async function show(address) {
  const answer = await fetch(address);
  const next = new DOMParser().parseFromString(await answer.text(), "text/html");
  if (!$("#lines", next)) {
    location = address;
    return;
  }
  for (const id of ["title", "filter", "notices", "lines", "nothing", "under"]) morph($("#" + id), $("#" + id, next));
  for (const field of $("#filter", next).elements) {
    const now = field.name && $("#filter").elements[field.name];
    if (now?.type === "checkbox") now.checked = field.checked;
    else if (now && now.type !== "datetime-local") now.value = field.value;
  }
  document.title = next.title;
  begin();
  restart();
}

function begin() {
  localizeForm();
  for (const line of $("#lines").children) clock(line);
  toEnd();
}

$("#filter").addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.currentTarget;
  const address = new URL("logs", document.baseURI);
  for (const [name, value] of new FormData(form)) {
    const time = form.elements[name].type === "datetime-local";
    if (value && (!time || form.elements.last.value === "between")) address.searchParams.set(name, time ? new Date(value).toISOString() : value);
  }
  history.pushState(null, "", address);
  form.setAttribute("aria-busy", "true");
  try {
    await show(address);
  } finally {
    form.removeAttribute("aria-busy");
  }
});
$("#filter").addEventListener("change", (event) => {
  if (event.target.value !== "between") event.currentTarget.requestSubmit();
});
addEventListener("popstate", () => show(location.href));
scroll().addEventListener("scroll", showNewest, { passive: true });
$("#newest").addEventListener("click", () => {
  toEnd();
  scroll().focus({ preventScroll: true });
});
begin();
