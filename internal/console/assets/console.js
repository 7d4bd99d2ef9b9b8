// What the pages do in the browser: show times in the viewer's zone, take in what changes, run commands
// without leaving the page. Everything works without it, too.

import { follow } from "./live.js";
import "./plot.js";
import { localize } from "./time.js";

const $ = (selector, within = document) => within.querySelector(selector);

localize(document);
setInterval(() => localize(document), 30_000);
if (!$("[data-own]")) follow((part) => { localize(part); find(); }); // else the page has a stream of its own

// On a phone, the navigation scrolls sideways.
const current = $(".top [aria-current]");
if (current) current.parentElement.scrollLeft = current.offsetLeft - innerWidth / 3;

// Find. If the page lists all services, they are filtered while the user types.

function find() {
  const words = ($("#find[data-instant]")?.value ?? "").toLowerCase().split(/\s+/).filter(Boolean);
  for (const stack of document.querySelectorAll("tbody.stack")) {
    let shown = 0;
    const name = stack.dataset.name.toLowerCase();
    for (const row of stack.querySelectorAll("tr:not(.group)")) {
      const text = name + " " + row.textContent.toLowerCase();
      row.hidden = !words.every((word) => text.includes(word));
      shown += !row.hidden;
    }
    stack.hidden = shown === 0;
  }
}

document.addEventListener("input", (event) => {
  if (event.target.id === "find") find();
});

document.addEventListener("keydown", (event) => {
  if (event.key === "/" && !event.ctrlKey && !event.metaKey && !event.target.matches("input, textarea, select")) {
    const field = $("#find");
    if (field) {
      event.preventDefault();
      field.focus();
    }
  }
});

// Commands

function command(form) {
  const values = new FormData(form);
  return form.dataset.command.replace(/\{([a-z]+)\}/g, (_, name) => values.get(name) || `{${name}}`);
}

// running has the command that each form has last sent.
const running = new WeakMap();

document.addEventListener("submit", async (event) => {
  if (event.target.matches("[action=logout]")) sessionStorage.clear();
  const form = event.target.closest("form.do");
  if (!form || "page" in form.dataset) return; // The response is a page, such as a confirmation.
  event.preventDefault();
  const submitted = command(form); // The user may edit the form before the response arrives.
  if (form.ariaBusy) {
    const isDoubleClick = running.get(form) === submitted;
    if (!isDoubleClick) note(submitted, "Not applied, because the previous change is still running. Try again afterward.", "failed");
    return;
  }
  running.set(form, submitted);
  form.ariaBusy = "true"; // a disabled button would lose the focus
  let pending;
  const slow = setTimeout(() => {
    pending = note(submitted, "Still running. It continues if you leave this page.", "pending");
  }, 2000);
  try {
    const answer = await fetch(form.getAttribute("action"), {
      method: "POST",
      headers: { Accept: "application/json" },
      body: new URLSearchParams(new FormData(form)),
    });
    const { ok, text, next } = await answer.json();
    if (next) {
      if (text || submitted) sessionStorage.setItem("result", JSON.stringify([submitted, text]));
      location.assign(next);
      return;
    }
    note(submitted, text, ok ? "done" : "failed");
    if (ok && form.matches(".fields")) form.reset();
  } catch {
    note(submitted, "No response from the cluster. Check whether the change was applied before you try again.", "failed");
  } finally {
    clearTimeout(slow);
    pending?.remove();
    form.ariaBusy = null;
  }
});

// note shows what a button did: the command, to copy, and what it printed.
function note(what, text, state) {
  const element = document.createElement("div");
  element.className = "result " + state;
  element.append(Object.assign(document.createElement("code"), { textContent: what }), "\n" + text);
  element.tabIndex = 0;
  element.addEventListener("click", () => {
    if (getSelection().isCollapsed) element.remove();
  });
  $("#notes").append(element);
  if (state === "done") setTimeout(() => element.matches(":hover, :focus") || element.remove(), 10_000);
  return element;
}

// An action that opens another page shows its result there.
const result = sessionStorage.getItem("result");
sessionStorage.removeItem("result");
if (result) note(...JSON.parse(result), "done");

// Going back through the history restores what the user typed into a rejected form.
$("[data-back]")?.addEventListener("click", (event) => {
  if (history.length < 2) return;
  event.preventDefault();
  history.back();
});
