// A terminal like xterm, as far as shells, editors, pagers and monitors need one: written for shoal, because
// what Debian has of xterm.js is too old. It knows nothing of where its text comes from.

// Text

const wide = /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{1f300}-\u{1f64f}\u{1f680}-\u{1f6ff}\u{1f900}-\u{1f9ff}\u{20000}-\u{3fffd}]/u;
const joining = /^[\p{M}\p{Cf}]$/u;
const lineDrawing = Object.fromEntries([..."`◆a▒f°g±j┘k┐l┌m└n┼o⎺p⎻q─r⎼s⎽t├u┤v┴w┬x│y≤z≥{π|≠}£~·"].reduce((pairs, c, i, all) => (i % 2 ? pairs : [...pairs, [c, all[i + 1]]]), []));

// Colors: the first 16 are readable on the dark background, the others are xterm's.
const palette = [
  "#5c6f73", "#ff8f85", "#7fd6a1", "#f4bf6b", "#8fc1f7", "#dfa1ee", "#6fd0da", "#d5dfdf",
  "#8ea2a6", "#ffb3ac", "#a5ebc0", "#ffd794", "#b7d8ff", "#efc6f8", "#a0e7ee", "#ffffff",
];
for (let i = 0; i < 216; i++) {
  palette.push(`rgb(${[i / 36, (i / 6) % 6, i % 6].map((n) => (Math.floor(n) ? Math.floor(n) * 40 + 55 : 0)).join()})`);
}
for (let i = 0; i < 24; i++) palette.push(`rgb(${Array(3).fill(i * 10 + 8).join()})`);

const plain = Object.freeze({});
const blank = Object.freeze({ text: " ", style: plain });

// Escape sequences: whole ones, and the beginning of one whose rest is still to come.
const csi = /\x1b\[([<=>?]?)([\d;:]*)([ -/]*)([@-~])/y;
const string = /\x1b(?:\]|[PX^_])[^\x07\x1b]*(?:\x07|\x1b\\)/y;
const charset = /\x1b([()*+ #%])([^\x1b])/y;
const simple = /\x1b([0-Z\\`-~])/y;
const begun = /^\x1b(?:\[[<=>?]?[\d;:]*[ -/]*|[\]PX^_][^\x07\x1b]*\x1b?|[()*+ #%]?)$/;
const longest = 1 << 16;

const history = 2000; // lines above the screen

export class Terminal {
  // element gets the terminal; send, what the user types and what programs ask; resized, a new size.
  constructor(element, { send, resized }) {
    this.element = element;
    this.send = send;
    this.resized = resized;
    element.innerHTML = `<div class="rows"></div><div class="rows"></div>
      <textarea aria-label="Terminal" autocapitalize="off" autocomplete="off" spellcheck="false" rows="1"></textarea>
      <div class="spoken" role="log"></div>`;
    [this.past, this.rows, this.input, this.spoken] = element.children;
    this.decoder = new TextDecoder();
    this.rest = "";
    this.said = [];
    this.measure();
    this.reset();
    this.listen();
    let soon;
    new ResizeObserver(() => { // many times while somebody drags the window
      clearTimeout(soon);
      soon = setTimeout(() => this.measure(), 100);
    }).observe(element);
  }

  reset() {
    this.screens = [0, 1].map(() => ({ lines: Array.from({ length: this.height }, newLine), x: 0, y: 0, saved: null }));
    this.past.replaceChildren();
    this.above = []; // lines that have left the screen since it was drawn
    this.style = plain;
    this.sets = ["B", "B"];
    this.shift = 0;
    this.modes = { wrap: true, cursor: true };
    this.tabs = new Set();
    this.use(0);
  }

  // use shows the usual screen, or the other one of editors and pagers.
  use(number) {
    this.screen = this.screens[number];
    this.past.hidden = number === 1;
    this.top = 0;
    this.bottom = this.height - 1;
    this.draw();
  }

  // Size

  measure() {
    const probe = document.createElement("span");
    probe.textContent = "m".repeat(100);
    this.element.append(probe);
    const box = probe.getBoundingClientRect();
    probe.remove();
    const style = getComputedStyle(this.element);
    const width = Math.max(10, Math.floor((this.element.clientWidth - parseFloat(style.paddingLeft) * 2) / (box.width / 100)));
    const height = Math.max(4, Math.floor((this.element.clientHeight - parseFloat(style.paddingTop) * 2) / parseFloat(style.lineHeight)));
    if (width === this.width && height === this.height) return;
    this.width = width;
    this.height = height;
    for (const screen of this.screens ?? []) {
      while (screen.lines.length < height) screen.lines.push(newLine());
      while (screen.lines.length > height) {
        if (screen.y < screen.lines.length - 1) screen.lines.pop();
        else {
          this.leave(screen, screen.lines.shift());
          screen.y--;
        }
      }
      screen.x = Math.min(screen.x, width - 1);
    }
    this.top = 0;
    this.bottom = height - 1;
    this.resized(width, height);
  }

  // Output

  write(bytes) {
    const text = this.rest + this.decoder.decode(bytes, { stream: true });
    this.rest = "";
    for (let i = 0; i < text.length; ) {
      const code = text.charCodeAt(i);
      if (code === 0x1b) {
        const next = this.escape(text, i);
        if (next === i) {
          this.rest = text.slice(i);
          break;
        }
        i = next;
      } else if (code < 0x20 || code === 0x7f) {
        this.control(code);
        i++;
      } else {
        const c = String.fromCodePoint(text.codePointAt(i));
        this.put(c);
        i += c.length;
      }
    }
    this.draw();
  }

  // escape obeys the sequence at i and returns where it ends; i if it has not all come yet.
  escape(text, i) {
    const match = (pattern) => {
      pattern.lastIndex = i;
      return pattern.exec(text);
    };
    let found;
    if ((found = match(csi))) this.command(...found.slice(1));
    else if ((found = match(string))) ; // titles, links, colors
    else if ((found = match(charset))) {
      if (found[1] === "(" || found[1] === ")") this.sets[found[1] === ")" ? 1 : 0] = found[2];
    } else if ((found = match(simple))) this.short(found[1]);
    else return text.length - i < longest && begun.test(text.slice(i)) ? i : i + 1;
    return i + found[0].length;
  }

  control(code) {
    const s = this.screen;
    if (code === 8) s.x = Math.max(0, Math.min(s.x, this.width - 1) - 1);
    else if (code === 9) this.tab(1);
    else if (code >= 10 && code <= 12) this.feed();
    else if (code === 13) s.x = 0;
    else if (code === 14 || code === 15) this.shift = 15 - code;
    this.touch();
  }

  tab(n) {
    const stops = this.tabs.size ? (x) => this.tabs.has(x) : (x) => x % 8 === 0;
    const s = this.screen;
    for (; n; n -= Math.sign(n)) {
      do s.x += Math.sign(n);
      while (s.x > 0 && s.x < this.width - 1 && !stops(s.x));
    }
    s.x = Math.max(0, Math.min(s.x, this.width - 1));
  }

  put(c) {
    const s = this.screen;
    if (c > "~" && joining.test(c)) {
      const before = s.lines[s.y].cells[s.x - 1];
      if (before) s.lines[s.y].cells[s.x - 1] = { ...before, text: before.text + c };
      this.touch();
      return;
    }
    if (this.sets[this.shift] === "0") c = lineDrawing[c] ?? c;
    const size = c > "\u10ff" && wide.test(c) ? 2 : 1;
    if (s.x + size > this.width) {
      if (this.modes.wrap) {
        s.x = 0;
        this.feed();
      } else s.x = this.width - size;
    }
    const { cells } = s.lines[s.y];
    while (cells.length < s.x) cells.push(blank);
    if (this.modes.insert) cells.splice(s.x, 0, ...Array(size).fill(blank));
    cells[s.x++] = { text: c, style: this.style, wide: size === 2 };
    if (size === 2) cells[s.x++] = { text: "", style: this.style };
    this.last = c;
    this.touch();
  }

  feed() {
    const s = this.screen;
    if (s === this.screens[0]) this.said.push(s.lines[s.y]);
    if (s.y === this.bottom) this.scroll(1);
    else if (s.y < this.height - 1) {
      this.touch();
      s.y++;
    }
  }

  // scroll moves the lines of the region up, or down for a negative n. What leaves the top of the usual
  // screen stays above it.
  scroll(n, top = this.top) {
    const s = this.screen;
    for (n = Math.sign(n) * Math.min(Math.abs(n), this.height); n; n -= Math.sign(n)) {
      const [line] = s.lines.splice(n > 0 ? top : this.bottom, 1);
      if (n > 0 && top === 0) this.leave(s, line);
      s.lines.splice(n > 0 ? this.bottom : top, 0, newLine());
    }
  }

  // leave keeps a line of the usual screen above it.
  leave(screen, line) {
    if (screen !== this.screens[0]) return;
    this.above.push(line);
    if (this.above.length > 2 * history) this.above.splice(0, history);
  }

  erase(y, from, to) {
    const line = this.screen.lines[y];
    const empty = this.style.back ? { text: " ", style: { back: this.style.back } } : blank;
    for (let x = from; x < to; x++) {
      if (x < line.cells.length || empty !== blank) line.cells[x] = empty;
    }
    for (let x = 0; x < line.cells.length; x++) line.cells[x] ??= blank;
    line.changed = true;
  }

  move(x, y) {
    this.touch();
    const s = this.screen;
    s.x = Math.max(0, Math.min(x, this.width - 1));
    s.y = Math.max(0, Math.min(y, this.height - 1));
    this.touch();
  }

  touch() { this.screen.lines[this.screen.y].changed = true; }

  short(c) {
    const s = this.screen;
    if (c === "7") s.saved = { x: s.x, y: s.y, style: this.style, sets: [...this.sets] };
    else if (c === "8") {
      this.move(s.saved?.x ?? 0, s.saved?.y ?? 0);
      this.style = s.saved?.style ?? plain;
      this.sets = [...(s.saved?.sets ?? ["B", "B"])];
    } else if (c === "D" || c === "E") {
      if (c === "E") s.x = 0;
      this.feed();
    } else if (c === "M") {
      if (s.y === this.top) this.scroll(-1);
      else this.move(s.x, s.y - 1);
    } else if (c === "H") this.tabs.add(s.x);
    else if (c === "c") this.reset();
  }

  command(kind, list, between, name) {
    const s = this.screen;
    const numbers = list.split(";").map((n) => parseInt(n, 10) || 0);
    const n = Math.max(1, numbers[0]);
    const { cells } = s.lines[s.y];
    if (between) return; // such as the shape of the cursor
    if (kind && !"hl".includes(name)) {
      if (kind === ">" && name === "c") this.send("\x1b[>0;1;0c");
      return;
    }
    switch (name) {
      case "A": return this.move(s.x, Math.max(s.y - n, s.y >= this.top ? this.top : 0));
      case "B": case "e": return this.move(s.x, Math.min(s.y + n, s.y <= this.bottom ? this.bottom : this.height));
      case "C": case "a": return this.move(s.x + n, s.y);
      case "D": return this.move(Math.min(s.x, this.width - 1) - n, s.y);
      case "E": return this.move(0, s.y + n);
      case "F": return this.move(0, s.y - n);
      case "G": case "`": return this.move(n - 1, s.y);
      case "H": case "f": return this.move((numbers[1] || 1) - 1, n - 1 + (this.modes.origin ? this.top : 0));
      case "d": return this.move(s.x, n - 1);
      case "I": return this.tab(n);
      case "Z": return this.tab(-n);
      case "J":
        for (let y = 0; y < this.height; y++) {
          if (numbers[0] === 2 || (numbers[0] === 0 ? y > s.y : numbers[0] === 1 && y < s.y)) this.erase(y, 0, this.width);
        }
        if (numbers[0] === 3) {
          this.past.replaceChildren();
          this.above = [];
        }
        if (numbers[0] > 1) return;
        // falls through: the rest of the line
      case "K": return this.erase(s.y, numbers[0] === 0 ? s.x : 0, numbers[0] === 1 ? s.x + 1 : this.width);
      case "X": return this.erase(s.y, s.x, Math.min(s.x + n, this.width));
      case "P":
        cells.splice(s.x, n);
        return this.touch();
      case "@":
        if (s.x < cells.length) cells.splice(s.x, 0, ...Array(Math.min(n, this.width)).fill(blank));
        cells.length = Math.min(cells.length, this.width);
        return this.touch();
      case "L": return s.y >= this.top && s.y <= this.bottom && this.scroll(-n, s.y);
      case "M": return s.y >= this.top && s.y <= this.bottom && this.deleteLines(n);
      case "S": return this.scroll(n);
      case "T": return this.scroll(-n);
      case "b":
        for (let i = 0; i < Math.min(n, this.width); i++) this.put(this.last ?? " ");
        return;
      case "m": return this.color(list);
      case "r":
        this.top = n - 1;
        this.bottom = Math.min(numbers[1] || this.height, this.height) - 1;
        if (this.top >= this.bottom) [this.top, this.bottom] = [0, this.height - 1];
        return this.move(0, this.modes.origin ? this.top : 0);
      case "s": return this.short("7");
      case "u": return this.short("8");
      case "g":
        if (numbers[0] === 3) this.tabs.clear();
        else this.tabs.delete(s.x);
        return;
      case "c": return this.send("\x1b[?1;2c");
      case "n":
        if (n === 5) this.send("\x1b[0n");
        if (n === 6) this.send(`\x1b[${s.y + 1};${Math.min(s.x, this.width - 1) + 1}R`);
        return;
      case "h": case "l":
        for (const mode of numbers) this.mode(kind + mode, name === "h");
    }
  }

  // deleteLines is scroll from the cursor on, without leaving anything above the screen.
  deleteLines(n) {
    for (let i = Math.min(n, this.bottom - this.screen.y + 1); i; i--) {
      this.screen.lines.splice(this.screen.y, 1);
      this.screen.lines.splice(this.bottom, 0, newLine());
    }
  }

  mode(mode, on) {
    const names = { "4": "insert", "?1": "keys", "?6": "origin", "?7": "wrap", "?25": "cursor", "?2004": "paste" };
    if (names[mode]) this.modes[names[mode]] = on;
    if (mode === "?1048" || mode === "?1049") {
      if (on) this.short("7");
    }
    if (mode === "?47" || mode === "?1047" || mode === "?1049") {
      this.use(on ? 1 : 0);
      if (on) for (let y = 0; y < this.height; y++) this.erase(y, 0, this.width);
    }
    if ((mode === "?1048" || mode === "?1049") && !on) this.short("8");
    this.touch();
  }

  color(list) {
    const codes = list.split(";");
    for (let i = 0; i < codes.length; i++) {
      const [code, ...parts] = codes[i].split(":").map(Number);
      const set = (change) => { this.style = { ...this.style, ...change }; };
      if (code === 38 || code === 48) {
        let from = parts;
        if (!from.length) {
          from = codes.slice(i + 1, i + (codes[i + 1] === "2" ? 5 : 3)).map(Number);
          i += from.length;
        }
        const value = from[0] === 5 ? palette[from[1]] : `rgb(${from.slice(-3).map((n) => n & 255).join()})`;
        set({ [code === 38 ? "front" : "back"]: value });
      } else if (code === 0) this.style = plain;
      else if (code >= 30 && code <= 37) set({ front: palette[code - 30] });
      else if (code >= 90 && code <= 97) set({ front: palette[code - 82] });
      else if (code >= 40 && code <= 47) set({ back: palette[code - 40] });
      else if (code >= 100 && code <= 107) set({ back: palette[code - 92] });
      else if (code === 39) set({ front: undefined });
      else if (code === 49) set({ back: undefined });
      else if (code === 22) set({ bold: false, faint: false });
      else {
        const name = { 1: "bold", 2: "faint", 3: "italic", 4: "underline", 7: "inverse", 8: "secret", 9: "struck" }[code % 20];
        if (name && (code < 10 || code > 22)) set({ [name]: code < 10 });
      }
    }
  }

  // Drawing, at most once for each picture of the browser

  draw() {
    this.planned ??= requestAnimationFrame(() => {
      this.planned = undefined;
      const { element } = this;
      const follow = element.scrollHeight - element.scrollTop - element.clientHeight < 40;
      const { lines, x, y } = this.screen;
      if (this.cursorLine) this.cursorLine.changed = true;
      this.cursorLine = lines[y];
      this.cursorLine.changed = true;
      for (const line of this.above.splice(0).slice(-history)) this.past.append(this.drawLine(line, -1));
      while (this.past.childElementCount > history) this.past.firstElementChild.remove();
      lines.forEach((line, i) => {
        const row = this.drawLine(line, i === y && this.modes.cursor ? Math.min(x, this.width - 1) : -1);
        if (this.rows.children[i] !== row) this.rows.insertBefore(row, this.rows.children[i] ?? null);
      });
      while (this.rows.childElementCount > lines.length) this.rows.lastElementChild.remove();
      if (follow) element.scrollTop = element.scrollHeight;
      const cursor = this.rows.querySelector(".cursor");
      if (cursor) { // where input methods show their suggestions
        this.input.style.top = `${cursor.offsetTop}px`;
        this.input.style.left = `${cursor.offsetLeft}px`;
      }
      if (this.said.length) this.spoken.textContent = this.said.slice(-20).map(text).join("\n");
      this.said = [];
    });
  }

  // drawLine returns the element of a line, as the line is now.
  drawLine(line, cursor) {
    line.row ??= document.createElement("div");
    if (!line.changed) return line.row;
    line.changed = false;
    const cells = line.cells.slice(0, this.width);
    while (cells.length <= cursor) cells.push(blank);
    const parts = [];
    let part;
    cells.forEach((cell, x) => {
      const alone = x === cursor || cell.wide || cell.text > "\u02ff";
      if (!part || alone || part.alone || part.style !== cell.style) {
        parts.push((part = { style: cell.style, text: "", alone, wide: cell.wide, cursor: x === cursor }));
      }
      part.text += cell.text;
    });
    line.row.replaceChildren(...parts.filter((p) => p.text).map((p) => {
      if (p.style === plain && !p.alone) return document.createTextNode(p.text);
      const span = document.createElement("span");
      span.textContent = p.text;
      if (p.alone) span.className = `cell${p.wide ? " wide" : ""}${p.cursor ? " cursor" : ""}`;
      const { front, back, bold, faint, italic, underline, struck, inverse, secret } = p.style;
      const css = span.style;
      const [ink, paper] = inverse ? [back ?? "var(--page)", front ?? "var(--text)"] : [front, back];
      if (ink) css.color = ink;
      if (paper) css.backgroundColor = paper;
      if (bold) css.fontWeight = "700";
      if (faint) css.opacity = ".7";
      if (italic) css.fontStyle = "italic";
      if (underline || struck) css.textDecoration = `${underline ? "underline" : ""} ${struck ? "line-through" : ""}`;
      if (secret) css.visibility = "hidden";
      return span;
    }));
    return line.row;
  }

  // Input

  listen() {
    const { element, input } = this;
    const type = (text) => {
      element.scrollTop = element.scrollHeight;
      this.send(text);
    };
    const selected = () => !getSelection().isCollapsed && element.contains(getSelection().anchorNode);
    element.addEventListener("mouseup", () => selected() || this.focus());
    element.addEventListener("keydown", (event) => {
      if (event.isComposing || event.metaKey) return;
      const letter = event.key.toLowerCase();
      if (event.ctrlKey && !event.altKey && (letter === "v" || (letter === "c" && (event.shiftKey || selected())))) {
        if (letter === "c") {
          event.preventDefault(); // with the shift key, browsers open their tools
          document.execCommand("copy");
        }
        return;
      }
      if (event.ctrlKey && event.key === "F6") return;
      const code = keyCode(event, this.modes.keys);
      if (code) {
        event.preventDefault();
        type(code);
      } else if (document.activeElement !== input) this.focus(); // which gets the letter
    });
    input.addEventListener("input", (event) => {
      if (event.isComposing) return;
      if (input.value) type(input.value.replaceAll("\n", "\r"));
      input.value = "";
    });
    input.addEventListener("compositionend", () => {
      if (input.value) type(input.value);
      input.value = "";
    });
    element.addEventListener("paste", (event) => {
      event.preventDefault();
      const text = event.clipboardData.getData("text/plain").replace(/\r?\n/g, "\r").replaceAll("\x1b", "");
      if (text) type(this.modes.paste ? `\x1b[200~${text}\x1b[201~` : text);
    });
    document.addEventListener("copy", (event) => {
      if (!selected()) return;
      event.preventDefault();
      event.clipboardData.setData("text/plain", getSelection().toString());
      getSelection().removeAllRanges();
      this.focus();
    });
  }

  focus() { this.input.focus({ preventScroll: true }); }
}

const newLine = () => ({ cells: [], changed: true }); // and its element, once it was drawn
const text = (line) => line.cells.map((cell) => cell.text).join("").trimEnd();

const arrows = { ArrowUp: "A", ArrowDown: "B", ArrowRight: "C", ArrowLeft: "D", Home: "H", End: "F", F1: "P", F2: "Q", F3: "R", F4: "S" };
const numbered = { Insert: 2, Delete: 3, PageUp: 5, PageDown: 6, F5: 15, F6: 17, F7: 18, F8: 19, F9: 20, F10: 21, F11: 23, F12: 24 };

// keyCode returns what xterm sends for a key; "" for letters, which arrive as text.
function keyCode(event, application) {
  const { key, ctrlKey, altKey, shiftKey } = event;
  const held = 1 + shiftKey + 2 * altKey + 4 * ctrlKey;
  if (arrows[key]) {
    if (held > 1) return `\x1b[1;${held}${arrows[key]}`;
    return (application || key.startsWith("F") ? "\x1bO" : "\x1b[") + arrows[key];
  }
  if (numbered[key]) return `\x1b[${numbered[key]}${held > 1 ? `;${held}` : ""}~`;
  const escape = altKey && !event.getModifierState("AltGraph") ? "\x1b" : "";
  switch (key) {
    case "Enter": return escape + "\r";
    case "Backspace": return escape + (ctrlKey ? "\b" : "\x7f");
    case "Escape": return escape + "\x1b";
    case "Tab": return shiftKey ? "\x1b[Z" : "\t";
  }
  if (key.length > 1 || event.getModifierState("AltGraph")) return "";
  if (ctrlKey) {
    if (key === " ") return escape + "\0";
    const code = key.toUpperCase().charCodeAt(0);
    if (code >= 0x40 && code <= 0x5f) return escape + String.fromCharCode(code & 0x1f);
    return key === "/" ? "\x1f" : "";
  }
  return escape && escape + key;
}
