// Reloads /api/hosts once for each update of the feed.

import { get } from "./api.js";

export class HostFeed {
  // The last response. It is kept while `error` is set.
  report = null;
  error = null;
  #sequence = null;
  #loading = false;

  constructor(redraw) {
    this.redraw = redraw;
  }

  async follow(sequence) {
    if (this.#loading || this.#sequence === sequence) return;
    this.#loading = true;
    this.#sequence = sequence;
    try {
      this.report = await get("/api/hosts");
      this.error = null;
    } catch (error) {
      this.error = error.message;
    }
    this.#loading = false;
    this.redraw();
  }
}
