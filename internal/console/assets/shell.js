// A shell in a task: the terminal's text goes through one WebSocket, whose end ends the shell.

import { Terminal } from "./terminal.js";

const $ = (selector) => document.querySelector(selector);
const place = $("#terminal");
const again = $("#again");
const encoder = new TextEncoder();
let socket;

const terminal = new Terminal(place, {
  send: (text) => socket?.readyState === WebSocket.OPEN && socket.send(encoder.encode(text)),
  resized: (width, height) => socket?.readyState === WebSocket.OPEN && socket.send(JSON.stringify({ width, height })),
});

function state(name, text) {
  $("#live").className = "condition " + name;
  $("#live").textContent = text;
}

function start() {
  again.hidden = true;
  state("updating", "connecting");
  terminal.reset();
  const address = new URL(place.dataset.socket, document.baseURI);
  address.protocol = address.protocol.replace("http", "ws");
  address.search = new URLSearchParams({ width: terminal.width, height: terminal.height });
  let why = "The connection to the cluster was lost, and the shell has ended.";
  socket = new WebSocket(address);
  socket.binaryType = "arraybuffer";
  socket.onopen = () => state("healthy", "connected");
  socket.onmessage = ({ data }) => {
    if (typeof data === "string") {
      why = data;
      socket.close();
      return;
    }
    terminal.write(data);
    socket.send("{}"); // the next piece may come
  };
  socket.onclose = () => {
    state("stopped", why);
    again.hidden = false;
    if (place.contains(document.activeElement)) again.focus();
  };
  terminal.focus();
}

again.addEventListener("click", start);
place.addEventListener("keydown", (event) => {
  if (event.ctrlKey && event.key === "F6") $("#back").focus();
});
addEventListener("pagehide", () => socket.close());
start();
