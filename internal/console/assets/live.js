// A page that is looked at gets what changes in it: parts with an ID, as HTML.

// follow applies changes to the page, and calls changed with each part that has some.
export function follow(changed) {
  const address = () => {
    const page = new URL(location);
    page.searchParams.set("seen", document.documentElement.dataset.seen);
    return page;
  };
  connect(address, (event) => apply(event, changed), over);
}

// connect keeps a stream of events open while somebody looks at the page. Each time it begins, address
// says where. It returns a function that begins it again.
export function connect(address, hear, ended) {
  let stream;
  const start = () => {
    stream?.close();
    if (document.hidden) return;
    const at = address();
    if (!at) return;
    stream = new EventSource(at);
    stream.onopen = () => offline("");
    stream.onerror = ({ target }) => {
      offline(lost);
      if (target.readyState === EventSource.CLOSED) setTimeout(() => target === stream && start(), 3000); // a node is not ready
    };
    stream.onmessage = (event) => settled(() => hear(JSON.parse(event.data)));
    stream.addEventListener("late", (event) => offline(event.data)); // nothing new can be had now
    stream.addEventListener("end", (event) => {
      event.target.close();
      ended(event.data);
    });
  };
  document.addEventListener("visibilitychange", start);
  addEventListener("pagehide", () => stream?.close());
  start();
  return start;
}

// Nothing moves away below a pressed pointer: what comes meanwhile waits.
let pressed = false;
const waiting = [];
addEventListener("pointerdown", () => { pressed = true; }, true);
for (const type of ["pointerup", "pointercancel", "dragend"]) {
  addEventListener(type, () => setTimeout(() => { // once the click has been heard
    pressed = false;
    for (const change of waiting.splice(0)) change();
  }), true);
}

function settled(change) {
  if (pressed) waiting.push(change);
  else change();
}

// over says why the viewer sees no more. Who has logged in on a page of the cluster's gets the page for
// that, unless they would lose what they have typed.
function over(why) {
  offline(why);
  const typed = [...document.querySelectorAll("input, textarea")].some((field) => field.value !== field.defaultValue);
  if (!typed && document.querySelector("form[action=logout]")) again();
}

// again loads the page anew, as soon as there is one.
async function again() {
  try {
    const answer = await fetch(location, { headers: { Accept: "text/html" } });
    if (answer.headers.get("Content-Type")?.startsWith("text/html")) {
      location.reload();
      return;
    }
    if (answer.status === 401 || answer.status === 403) { // the connection works, and another try would not help
      offline(await answer.text());
      return;
    }
  } catch {
    // no connection yet
  }
  offline(lost);
  setTimeout(again, 3000);
}

const lost = "No connection to the cluster. This page may be out of date. Reconnecting …";

function offline(text) {
  const place = document.querySelector("#offline");
  place.hidden = !text;
  if (place.textContent !== text) place.textContent = text;
}

function apply({ id, html }, changed) {
  const now = id && document.getElementById(id);
  if (!now) {
    again(); // it has other parts now
    return;
  }
  const template = document.createElement("template");
  template.innerHTML = html;
  const parent = now.parentElement;
  morph(now, template.content.firstElementChild);
  delete document.documentElement.dataset.seen; // the page differs from what was first sent
  changed(parent);
}

// morph makes an element like another one, and keeps what the viewer has done to it: the focus,
// what is typed and unfolded, the place in a list.
export function morph(now, next) {
  if (now.nodeName !== next.nodeName || now.nodeType !== next.nodeType) {
    now.replaceWith(next);
    return;
  }
  if (now.nodeType !== Node.ELEMENT_NODE) {
    if (now.data !== next.data) now.data = next.data;
    return;
  }
  for (const { name } of [...now.attributes]) {
    if (!next.hasAttribute(name) && !(name === "open" && now.matches("details"))) now.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  }
  const known = new Map();
  for (const child of now.children) {
    if (child.id) known.set(child.id, child);
  }
  let place = now.firstChild;
  for (const child of [...next.childNodes]) {
    const same = child.id ? known.get(child.id) : place;
    if (!same || (!child.id && same.id)) {
      now.insertBefore(child, place);
      continue;
    }
    if (same === place) place = place.nextSibling;
    else now.insertBefore(same, place);
    morph(same, child);
  }
  while (place) {
    const rest = place.nextSibling;
    place.remove();
    place = rest;
  }
}
