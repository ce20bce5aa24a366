// Keys: one key's value, or a page of those that match a prefix, a pattern and a type.

import { attr, button, el, field, keyed, select, show, text } from "./dom.js";
import { get } from "./api.js";
import { asHex, asText, bytesOf, parseHex, toBase64 } from "./bytestext.js";
import { bytesCell } from "./bytescell.js";
import { Collection, collectionPreview } from "./collection.js";
import { bytes, duration, exact, plural } from "./format.js";
import { change, route } from "./route.js";

const ways = [["text", "text"], ["hex", "hex"]];
const types = [["", "all"], ["string", "string"], ["hash", "hash"], ["list", "list"], ["set", "set"], ["zset", "sorted set"], ["stream", "stream"]];
// A filtered request examines a limited number of keys, so filling one page may take several.
const requestsPerPage = 20;
const databases = [["", "none (stored keys)"], ...Array.from({ length: 16 }, (_, number) => [`${number}`, `${number}`])];

// Standalone Redis mode stores the keys of database N under this prefix.
const tagOf = (database) => (database ? `{db${database}}` : "");
const databaseHint = (tag) => (tag ? "" : " For the keys that Redis clients see, choose a Redis database.");

function sizeOf({ collection, bytes: length, truncated }) {
  if (collection) return `${collection.type}, ${plural(collection.elements, "element")}`;
  return truncated ? `${bytes(length)}, cut` : bytes(length);
}

function scanSummary({ pairs, more, examined }, number, tag) {
  if (pairs.length === 0 && !more) return number > 1 ? "No more keys." : `No keys.${databaseHint(tag)}`;
  const rest = !more ? "the last page" : examined ? `${plural(examined, "key")} examined; Next continues the search` : "there are more";
  return `${plural(pairs.length, "key")} on page ${number}; ${rest}`;
}

export class Keys {
  constructor() {
    const { params } = route();
    this.way = params.way === "hex" ? "hex" : "text";
    this.key = el("input", { type: "text", id: "key", class: "wide", autocomplete: "off", spellcheck: "false" });
    this.prefix = el("input", { type: "text", id: "prefix", class: "wide", autocomplete: "off", spellcheck: "false", value: params.prefix });
    this.pattern = el("input", { type: "text", id: "pattern", class: "wide", autocomplete: "off", spellcheck: "false", placeholder: "*:cart", value: params.pattern });
    this.type = select(types, params.type ?? "", (value) => change({ type: value }), { id: "type" });
    this.collection = new Collection((content) => this.#written(content));
    this.typed = select(ways, params.typed === "hex" ? "hex" : "text", (value) => change({ typed: value === "hex" ? "hex" : null }), { id: "typed" });
    const database = databases.some(([name]) => name === params.db) ? params.db : "";
    this.database = select(databases, database, (value) => this.#chooseDatabase(value), { id: "database" });
    this.tag = tagOf(database);
    this.limit = select([["20", "20"], ["50", "50"], ["100", "100"]], params.limit ?? "50", (value) => change({ limit: value === "50" ? null : value }), { id: "limit" });
    this.shownAs = el("div", { class: "segments", role: "group", "aria-label": "Show bytes as" }, ...ways.map(([name]) =>
      button(name === "text" ? "Text, escaped" : "Hex", () => this.#show(name), { "data-way": name })));
    this.found = el("p", { class: "answer", role: "status", id: "found" });
    this.value = el("pre", { class: "value", hidden: true, tabindex: "0", "aria-label": "Value" });
    this.scanned = el("p", { class: "answer", role: "status", id: "scanned" });
    this.body = el("tbody");
    this.table = el("div", { class: "scroll", hidden: true, role: "region", tabindex: "0", "aria-label": "Keys" },
      el("table", { class: "pairs" }, el("caption", { class: "hidden", text: "Keys and values" }), el("thead", {}, el("tr", {},
        ...["Key", "Value", "Size"].map((name) => el("th", { scope: "col", class: name === "Size" ? "number" : null, text: name })))), this.body));
    // Pages are of what was asked for, whatever stands in the fields by now.
    this.first = button("First page", () => this.#scan([], this.scanSettings));
    this.previous = button("Previous", () => this.#scan(this.afters.slice(0, -1), this.scanSettings));
    this.next = button("Next", () => this.#scan([...this.afters, this.pageAfter], this.scanSettings));
    this.pager = el("div", { class: "pager", hidden: true }, this.first, this.previous, this.next);
    const form = (action, ...content) => el("form", { class: "filters", on: { submit: (event) => { event.preventDefault(); action(); } } }, ...content);
    this.element = el("div", {}, el("h2", { text: "Keys" }),
      el("div", { class: "row" }, field("Redis database", this.database), field("Keys and prefixes are typed as", this.typed), this.shownAs),
      el("section", { class: "card", "aria-labelledby": "get-title" }, el("h3", { id: "get-title", text: "Get one key" }),
        form(() => this.#get(), field("Key", this.key), el("button", { type: "submit", class: "primary", text: "Get" })), this.found, this.value, this.collection.element),
      el("section", { class: "card", "aria-labelledby": "scan-title" }, el("h3", { id: "scan-title", text: "Find keys" }),
        form(() => this.#scan([]), field("Prefix", this.prefix), field("Pattern (glob)", this.pattern), field("Type", this.type),
          field("Keys per page", this.limit), el("button", { type: "submit", class: "primary", text: "Scan" })),
        this.scanned, this.table, this.pager));
    this.pairs = [];
    this.afters = [];
    this.#show(this.way);
  }

  // Nothing here comes with the updates: keys are asked for only on request.
  update() {}

  // Results and pending requests belong to the previous database, so they are dropped.
  #chooseDatabase(database) {
    this.tag = tagOf(database);
    change({ db: database });
    this.getTurn = (this.getTurn ?? 0) + 1;
    this.scanTurn = (this.scanTurn ?? 0) + 1;
    this.answer = null;
    this.pairs = [];
    text(this.found, "");
    text(this.scanned, "");
    show(this.pager, false);
    this.collection.close();
    this.#drawValue();
    this.#drawPairs();
  }

  #clientKey(body) {
    return (bytesOf(body, "key") ?? new Uint8Array()).subarray(this.tag.length);
  }

  #storedBase64(key) {
    return toBase64([...new TextEncoder().encode(this.tag), ...key]);
  }

  #show(way) {
    this.way = way;
    if (route().page === "keys") change({ way: way === "hex" ? "hex" : null });
    for (const node of this.shownAs.children) attr(node, "aria-pressed", String(node.dataset.way === way));
    this.#drawValue();
    this.collection.draw();
    this.#drawPairs();
  }

  #written(content) {
    return this.way === "hex" ? asHex(content) : asText(content);
  }

  #settings(name, string) {
    return this.typed.value === "hex" ? { [`${name}Base64`]: this.#storedBase64(parseHex(string)) } : { [name]: this.tag + string };
  }

  // asked: a key whose bytes are known, whatever the field says.
  async #get(asked) {
    // A slow answer must not take the place of a later question's.
    const turn = (this.getTurn = (this.getTurn ?? 0) + 1);
    text(this.found, "Asking…");
    attr(this.found, "class", "answer");
    this.answer = null;
    show(this.value, false);
    this.collection.close();
    try {
      const answer = await get("/api/keys/get", asked ?? this.#settings("key", this.key.value));
      if (turn !== this.getTurn) return;
      this.answer = answer;
      if (answer.collection && this.element.isConnected) this.collection.open(bytesOf(answer, "key"));
    } catch (error) {
      if (turn !== this.getTurn) return;
      attr(this.found, "class", "answer error");
      text(this.found, `✕ ${error.message}`);
    }
    this.#drawValue();
  }

  #drawValue() {
    const { answer } = this;
    show(this.value, Boolean(answer?.found && !answer.collection));
    if (!answer) return;
    const where = `shard ${answer.shardId}, group ${answer.groupId}`;
    const ends = Number.isFinite(answer.remainingMs) ? `; expires in ${duration(answer.remainingMs)}` : "";
    const version = answer.version > 0 ? `; version ${answer.version}` : "";
    const name = this.key.value ? "" : `${asText(this.#clientKey(answer)).slice(0, 80)}: `;
    text(this.found, answer.found
      ? `✓ ${name}${sizeOf(answer)}${ends}${version}; ${where}`
      : `${name}Not found; it would be in ${where}.${databaseHint(this.tag)}`);
    attr(this.found, "title", answer.collection ? null : exact(answer.bytes, " bytes"));
    if (!this.value.hidden) text(this.value, this.#written(bytesOf(answer, "value") ?? new Uint8Array()));
  }

  async #scan(afters, asked) {
    const turn = (this.scanTurn = (this.scanTurn ?? 0) + 1);
    text(this.scanned, "Asking…");
    attr(this.scanned, "class", "answer");
    const wasDisabled = this.next.disabled;
    this.next.disabled = true;
    try {
      const settings = asked ?? { ...this.#settings("prefix", this.prefix.value), pattern: this.pattern.value && this.tag + this.pattern.value, type: this.type.value, limit: this.limit.value };
      if (!asked) change({ prefix: this.prefix.value, pattern: this.pattern.value });
      const page = await this.#search(settings, afters.at(-1), turn);
      if (turn !== this.scanTurn) return;
      this.scanSettings = settings;
      this.pairs = page.pairs;
      this.afters = afters;
      this.pageAfter = page.afterBase64;
      text(this.scanned, scanSummary(page, afters.length + 1, this.tag));
      show(this.pager, page.more || afters.length > 0);
      this.first.disabled = this.previous.disabled = afters.length === 0;
      this.next.disabled = !page.more || !page.afterBase64;
      this.#drawPairs();
    } catch (error) {
      if (turn !== this.scanTurn) return;
      // Another page of the same keys may be asked for again; of other keys nothing is known.
      if (!asked) {
        this.pairs = [];
        show(this.pager, false);
        this.#drawPairs();
      }
      attr(this.scanned, "class", "answer error");
      text(this.scanned, `✕ ${error.message}`);
      this.next.disabled = wasDisabled;
    }
  }

  async #search(settings, after, turn) {
    const found = { pairs: [], examined: 0, afterBase64: after };
    for (let request = 0; request < requestsPerPage; request += 1) {
      const place = found.afterBase64 ? { afterBase64: found.afterBase64 } : {};
      const page = await get("/api/keys/scan", { ...settings, ...place, limit: settings.limit - found.pairs.length }, 30000);
      Object.assign(found, page, { pairs: [...found.pairs, ...page.pairs], examined: found.examined + (page.examined ?? 0) });
      const isAbandoned = turn !== this.scanTurn || !this.element.isConnected;
      if (isAbandoned || !page.more || !page.examined || found.pairs.length >= settings.limit) break;
      text(this.scanned, `Searching… ${plural(found.examined, "key")} examined`);
    }
    return found;
  }

  #drawPairs() {
    show(this.table, this.pairs.length > 0);
    keyed(this.body, this.pairs.map((pair, index) => ({ pair, index })), ({ index }) => index,
      () => el("tr", {}, el("th", { scope: "row", class: "code" }), el("td"), el("td", { class: "number" })),
      (row, { pair }) => this.#drawPair(row, pair));
  }

  #getPair(row) {
    const key = parseHex(row.dataset.key);
    // Typed by hand, what is written with escapes would be another key: such a one isn't in the field.
    this.key.value = this.typed.value === "hex" ? row.dataset.key : asText(key).includes("\\") ? "" : asText(key);
    this.#get({ keyBase64: this.#storedBase64(key) });
    this.found.scrollIntoView({ block: "nearest" });
  }

  #drawPair(row, pair) {
    const [keyCell, valueCell, size] = row.children;
    const key = this.#clientKey(pair);
    if (!keyCell.firstChild) keyCell.append(el("span"), " ", button("Get", () => this.#getPair(row), { class: "small" }));
    row.dataset.key = asHex(key);
    text(keyCell.firstChild, this.#written(key));
    attr(keyCell.children[1], "aria-label", `Get ${asText(key).slice(0, 80)}`);
    const write = (content) => this.#written(content);
    if (pair.collection) valueCell.replaceChildren(el("span", { class: "code", text: collectionPreview(pair, write) }));
    else valueCell.replaceChildren(...bytesCell(pair, write, asText(key).slice(0, 80)));
    text(size, sizeOf(pair));
    attr(size, "title", pair.collection ? null : exact(pair.bytes, " bytes"));
  }

  close() {}
}
