// What the pages do in the browser: show times in the viewer's zone, take in what changes, run commands
// without leaving the page. Everything works without it, too.

import { follow } from "./live.js";
import "./plot.js";
import { localize } from "./time.js";

const $ = (selector, within = document) => within.querySelector(selector);

localize(document);
setInterval(() => localize(document), 30_000);
if (!$("[data-own]")) follow((part) => { localize(part); find(); }); // else the page has a stream of its own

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
  const form = event.target.closest("form.do");
  if (form) showCommand(form);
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

function showCommand(form) {
  const place = $("#command");
  if (place) place.textContent = command(form);
}

for (const type of ["pointerover", "focusin"]) {
  document.addEventListener(type, (event) => {
    const form = event.target.closest?.("form.do");
    if (form) showCommand(form);
  });
}

document.addEventListener("submit", async (event) => {
  if (event.target.matches("[action=logout]")) sessionStorage.clear();
  const form = event.target.closest("form.do");
  if (!form || "page" in form.dataset) return; // The response is a page, such as a confirmation.
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true"; // a disabled button would lose the focus
  try {
    const answer = await fetch(form.getAttribute("action"), {
      method: "POST",
      headers: { Accept: "application/json" },
      body: new URLSearchParams(new FormData(form)),
    });
    const { ok, text, next } = await answer.json();
    if (next) {
      sessionStorage.setItem("result", JSON.stringify([command(form), text]));
      location.assign(next);
      return;
    }
    note(command(form), text, !ok);
    if (ok && form.matches(".fields")) form.reset();
  } catch {
    note(command(form), "No response from the cluster. Check whether the change was applied before you try again.", true);
  } finally {
    form.ariaBusy = null;
  }
});

// note shows what a button did: the command, to copy, and what it printed.
function note(what, text, failed) {
  const element = document.createElement("div");
  element.className = failed ? "result failed" : "result";
  element.append(Object.assign(document.createElement("code"), { textContent: what }), "\n" + text);
  element.tabIndex = 0;
  element.addEventListener("click", () => {
    if (getSelection().isCollapsed) element.remove();
  });
  $("#notes").append(element);
  if (!failed) setTimeout(() => element.matches(":hover, :focus") || element.remove(), 10_000);
}

// An action that opens another page shows its result there.
const result = sessionStorage.getItem("result");
sessionStorage.removeItem("result");
if (result) note(...JSON.parse(result), false);

// Going back through the history restores what the user typed into a rejected form.
$("[data-back]")?.addEventListener("click", (event) => {
  if (history.length < 2) return;
  event.preventDefault();
  history.back();
});
