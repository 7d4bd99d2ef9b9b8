// The page for stack files: it plans while one writes, and takes files that are dropped on it. The plan is
// made by the daemon, from the same form that works without this.

import { morph } from "./live.js";

const form = document.querySelector("#draft");
const text = form.elements.text;
const lines = document.querySelector("#lines");
const pause = 700;
let timer, asked;

// The lines below the text give it its size. A mark stays until the next plan.
function number() {
  const now = text.value.split("\n");
  while (lines.children.length > now.length) lines.lastChild.remove();
  now.forEach((line, i) => {
    const element = lines.children[i] ?? lines.appendChild(document.createElement("span"));
    if (element.textContent !== line + "\n") element.textContent = line + "\n";
  });
}

async function plan() {
  clearTimeout(timer);
  asked?.abort();
  const mine = (asked = new AbortController());
  const place = document.querySelector("#plan");
  place.setAttribute("aria-busy", "true");
  const values = new FormData(form);
  values.set("do", "plan");
  const opened = form.elements.upload.files.length > 0;
  try {
    const answer = await fetch(form.action, { method: "POST", body: values, signal: mine.signal }).catch(() => {
      throw new Error("No response from the cluster. Check your connection, then select Show the plan.");
    });
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (asked !== mine) return;
    const next = page.querySelector("#draft");
    if (!next) throw new Error(page.querySelector("#failure p")?.textContent);
    if (opened) {
      text.value = next.elements.text.value;
      form.elements.upload.value = "";
    }
    form.elements.stack.value ||= next.elements.stack.value;
    for (const id of ["lines", "variables", "plan"]) morph(document.getElementById(id), page.getElementById(id));
    number();
  } catch (error) {
    if (mine.signal.aborted) return;
    place.textContent = error.message || "Could not load the plan. Try again.";
  }
  document.querySelector("#plan").removeAttribute("aria-busy");
}

form.addEventListener("input", (event) => {
  if (event.target.name === "confirmed") return; // A confirmation does not change the plan.
  if (event.target === text) number();
  clearTimeout(timer);
  asked?.abort(); // The plan of the earlier text would enable the button again.
  // What has changed since its plan cannot be deployed.
  for (const button of form.querySelectorAll(".go")) button.disabled = true;
  timer = setTimeout(plan, event.target.type === "file" ? 0 : pause);
});

form.addEventListener("submit", (event) => {
  if (event.submitter?.value !== "deploy") {
    event.preventDefault();
    plan();
    return;
  }
  asked?.abort();
  sessionStorage.removeItem(kept);
  blank = false;
  event.submitter.textContent = "Deploying …";
  setTimeout(() => { event.submitter.disabled = true; }); // once its value is in the form
});

form.addEventListener("click", (event) => {
  const line = Number(event.target.dataset.line);
  if (!line) return;
  event.preventDefault();
  const before = text.value.split("\n").slice(0, line - 1).join("\n").length + (line > 1);
  text.focus();
  text.setSelectionRange(before, before + text.value.split("\n")[line - 1].length);
  lines.children[line - 1].scrollIntoView({ block: "nearest" });
});

// Files

const carries = (event) => event.dataTransfer?.types.includes("Files");
for (const type of ["dragenter", "dragover"]) {
  addEventListener(type, (event) => {
    if (!carries(event)) return;
    event.preventDefault();
    form.classList.add("dropping");
  });
}
for (const type of ["dragleave", "drop"]) {
  addEventListener(type, (event) => {
    if (type === "drop" || !event.relatedTarget) form.classList.remove("dropping");
  });
}
addEventListener("drop", (event) => {
  if (!carries(event)) return;
  event.preventDefault();
  form.elements.upload.files = event.dataTransfer.files;
  plan();
});

// What was written is still there after a look at another page.
const kept = "draft";
let blank = !text.value && !location.search;
if (blank) [form.elements.stack.value, text.value] = JSON.parse(sessionStorage.getItem(kept) ?? '["", ""]');
// The next user of this tab must not get the draft.
document.querySelector("form[action=logout]")?.addEventListener("submit", () => { blank = false; });
addEventListener("pagehide", () => {
  if (blank) sessionStorage.setItem(kept, JSON.stringify([form.elements.stack.value, text.value]));
});

number();
if (blank && text.value) plan();
