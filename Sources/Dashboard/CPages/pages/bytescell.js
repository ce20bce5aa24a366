// A table cell's bytes: their beginning, and a button that opens a long value in a dialog.

import { button, el } from "./dom.js";
import { bytesOf } from "./bytestext.js";
import { dialog } from "./dialogs.js";
import { exact } from "./format.js";

export const previewBytes = 160;

/** The largest length up to `most` that doesn't end inside a character of UTF-8; of other bytes, nearly `most`. */
function wholeCharacters(content, most) {
  let end = most;
  while (end > most - 3 && (content[end] & 0xc0) === 0x80) end -= 1;
  return end;
}

// source: {value or valueBase64, bytes, truncated}. write converts bytes to text. name is the value's owner.
export function bytesCell(source, write, name) {
  const value = bytesOf(source, "value") ?? new Uint8Array();
  if (value.length <= previewBytes) return [el("span", { class: "code", text: write(value) })];
  const open = () => {
    const node = dialog(`Value of ${name}`, el("pre", { class: "value", tabindex: "0", text: write(value) }),
      el("p", { class: "muted", text: source.truncated ? `Truncated; the full value has ${exact(source.bytes)} bytes.` : "" }),
      el("div", { class: "actions" }, button("Close", () => node.close(), { class: "primary" })));
  };
  return [el("span", { class: "code", text: `${write(value.subarray(0, wholeCharacters(value, previewBytes)))}…` }),
    button("Whole", open, { class: "small", "aria-label": `Whole value of ${name}` })];
}
