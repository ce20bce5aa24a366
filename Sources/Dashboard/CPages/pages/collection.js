// A hash, list, set, sorted set or stream as a table that loads one page at a time.

import { attr, button, el } from "./dom.js";
import { get } from "./api.js";
import { bytesCell, previewBytes } from "./bytescell.js";
import { asText, fromBase64, toBase64 } from "./bytestext.js";
import { exact, plural } from "./format.js";

const pageItems = 50;

// A caption and columns for each type. A stream has one table for each kind of item.
const layouts = {
  hash: ["Fields", { Field: "bytes", Value: "bytes" }],
  list: ["Elements", { Index: "plain", Element: "bytes" }],
  set: ["Members", { Member: "bytes" }],
  zset: ["Members", { Rank: "plain", Member: "bytes", Score: "plain" }],
  state: ["Stream", { "Last ID": "plain", "Highest deleted ID": "plain", "Entries added": "plain" }],
  entry: ["Entries", { ID: "plain", "Fields and values": "fields" }],
  group: ["Consumer groups", { Group: "bytes", "Last delivered ID": "plain", "Entries read": "count" }],
  consumer: ["Consumers", { Group: "bytes", Consumer: "bytes", "Last seen": "time" }],
  pending: ["Pending entries", { Group: "bytes", Consumer: "bytes", ID: "plain", Delivered: "time", Deliveries: "plain" }],
};

// One line with the first items of a collection in the key list.
export function collectionPreview({ collection, value, truncated }, write) {
  if (truncated) return "(too large for a preview)";
  const written = (cell) => write(typeof cell === "string" ? new TextEncoder().encode(cell) : fromBase64(cell.base64));
  const items = JSON.parse(value);
  const parts = collection.type === "stream"
    ? items.filter(([kind]) => kind === "entry").map(([, id]) => id)
    : items.map((item) => (collection.type === "zset" ? `${written(item[0])}: ${item[1]}` : item.map(written).join(": ")));
  const letters = [...parts.join(", ")];
  return letters.slice(0, previewBytes).join("") + (letters.length > previewBytes || collection.more ? "…" : "");
}

export class Collection {
  #turn = 0;

  // write converts bytes to text.
  constructor(write) {
    this.write = write;
    this.status = el("p", { class: "answer", role: "status" });
    this.tables = el("div");
    this.first = button("First page", () => this.#load([]));
    this.previous = button("Previous", () => this.#load(this.trail.slice(0, -1)));
    this.next = button("Next", () => this.#load([...this.trail, { cursor: this.page.cursorBase64, offset: this.#offset + this.page.items.length }]));
    this.pager = el("div", { class: "pager" }, this.first, this.previous, this.next);
    this.element = el("div", { id: "collection" });
  }

  get #offset() {
    return this.trail.at(-1)?.offset ?? 0;
  }

  open(key) {
    this.close();
    this.key = key;
    this.element.append(this.status);
    this.#load([]);
  }

  close() {
    this.#turn += 1;
    this.page = null;
    this.element.replaceChildren();
  }

  // trail: where each page after the first begins, up to the wanted one.
  async #load(trail) {
    const turn = ++this.#turn;
    this.#report("Loading…");
    try {
      const page = await get("/api/keys/items", { keyBase64: toBase64(this.key), cursorBase64: trail.at(-1)?.cursor ?? "", limit: pageItems }, 30000);
      if (turn !== this.#turn) return;
      if (!this.page) this.element.append(this.pager, this.tables);
      if (trail.length === 0) this.version = page.version;
      Object.assign(this, { page, trail });
      const range = page.type === "stream" || page.items.length === 0 ? ""
        : `: ${exact(this.#offset + 1)}–${exact(this.#offset + page.items.length)} of ${exact(page.elements)}`;
      const changed = page.version === this.version ? "" : ". The key has changed since the first page, so positions may have shifted.";
      this.#report(`Page ${trail.length + 1}${range}${changed}`);
      this.pager.hidden = !page.more && trail.length === 0;
      this.first.disabled = this.previous.disabled = trail.length === 0;
      this.next.disabled = !page.more;
      this.draw();
    } catch (error) {
      if (turn === this.#turn) this.#report(`✕ ${error.message}`, "answer error");
    }
  }

  #report(message, style = "answer") {
    this.status.textContent = message;
    attr(this.status, "class", style);
  }

  draw() {
    if (!this.page) return;
    const { type, items } = this.page;
    const rows = {};
    items.forEach(({ cells, omittedCells }, index) => {
      const kind = type === "stream" ? cells[0].value : type;
      const position = type === "list" || type === "zset" ? [{ value: String(this.#offset + index) }] : [];
      const shown = type === "stream" ? cells.slice(1) : [...position, ...cells];
      (rows[kind] ??= []).push(el("tr", {}, ...Object.values(layouts[kind][1]).map((format, column) =>
        el("td", { class: format }, ...this.#cell(format, shown.slice(column), omittedCells)))));
    });
    this.tables.replaceChildren(...Object.entries(rows).map(([kind, body]) => {
      const [caption, columns] = layouts[kind];
      return el("div", { class: "scroll", role: "region", tabindex: "0", "aria-label": caption },
        el("table", { "data-kind": kind }, el("caption", { class: type === "stream" ? null : "hidden", text: caption }),
          el("thead", {}, el("tr", {}, ...Object.keys(columns).map((name) => el("th", { scope: "col", text: name })))),
          el("tbody", {}, ...body)));
    }));
  }

  // cells: this column's cell and all later ones.
  #cell(format, cells, omittedCells) {
    const content = (cell) => bytesCell(cell, this.write, `an item in ${asText(this.key).slice(0, 80)}`);
    const { value } = cells[0];
    switch (format) {
      case "bytes": return content(cells[0]);
      case "time": return [new Date(Number(value)).toJSON() ?? value];
      case "count": return [value === "-1" ? "unknown" : value];
      case "fields": return [el("dl", {}, ...cells.map((cell, index) => el(index % 2 ? "dd" : "dt", {}, ...content(cell)))),
        omittedCells > 0 ? `and ${plural(omittedCells / 2, "more field")}` : null];
      default: return [value];
    }
  }
}
