// The keyboard palette: Ctrl+K or Cmd+K opens a search that jumps to any page or object.

const dialog = document.querySelector("#palette");
const opener = document.querySelector("#palette-open");
const field = dialog.querySelector("input");
const list = dialog.querySelector("[role=listbox]");
const status = dialog.querySelector("[role=status]");
const maxShown = 50;
let entries = [];
let problem = "";
let selected = 0;
let loading;

async function load() {
  try {
    const index = await (await fetch("palette")).json();
    entries = index.entries ?? [];
    problem = index.missing ? `Could not list: ${index.missing.join(", ")}.` : "";
  } catch {
    problem = "The list could not be loaded. Reload the page.";
  }
  show();
}

function open() {
  field.value = "";
  entries = [];
  problem = "Loading …";
  show();
  dialog.showModal();
  loading = load();
}

// rank puts exact names first, and then names that start with the text.
function rank(entry, text) {
  const name = entry.name.toLowerCase();
  if (name === text) return 0;
  return name.startsWith(text) ? 1 : 2;
}

function option(entry, i) {
  const link = Object.assign(document.createElement("a"), { id: `palette-${i}`, href: entry.path, tabIndex: -1 });
  link.setAttribute("role", "option");
  link.append(entry.name, " ", Object.assign(document.createElement("small"), { textContent: entry.kind }));
  return link;
}

function show() {
  const text = field.value.trim().toLowerCase();
  const words = text.split(/\s+/);
  const found = entries.filter(({ kind, name }) => words.every((word) => `${kind} ${name}`.toLowerCase().includes(word)));
  found.sort((a, b) => rank(a, text) - rank(b, text));
  list.replaceChildren(...found.slice(0, maxShown).map(option));
  status.textContent = problem || `${found.length} ${found.length === 1 ? "result" : "results"}`;
  select(0);
}

function select(i) {
  const count = list.childElementCount;
  selected = count ? (i + count) % count : 0;
  const current = list.children[selected];
  for (const link of list.children) link.setAttribute("aria-selected", link === current);
  field.setAttribute("aria-activedescendant", current?.id ?? "");
  current?.scrollIntoView({ block: "nearest" });
}

field.addEventListener("input", show);
field.addEventListener("keydown", async (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    event.preventDefault();
    select(selected + step);
  } else if (event.key === "Enter" && !event.isComposing) {
    event.preventDefault();
    await loading; // The user may type faster than the list arrives.
    if (dialog.open) list.children[selected]?.click();
  }
});
dialog.addEventListener("click", ({ target }) => {
  if (target === dialog || target.closest("a")) dialog.close();
});
document.addEventListener("keydown", (event) => {
  // A shell handles Ctrl+K itself.
  if (event.key !== "k" || !(event.ctrlKey || event.metaKey) || event.defaultPrevented) return;
  event.preventDefault();
  if (dialog.open) dialog.close();
  else open();
});
opener.addEventListener("click", open);
if (navigator.platform.startsWith("Mac")) opener.querySelector("kbd").textContent = "⌘K";
