// The logged-in user's name, and logout. Logout.swift explains how the browser is made to forget the password.

import { get } from "./api.js";
import { button, el, show, text } from "./dom.js";

const timeoutMs = 30000;
const refreshMs = 30000;

// fetch() cannot change the browser's stored credentials.
function replaceCredentials() {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("POST", "/api/actions/logout", true, "~logged-out", "none");
    request.setRequestHeader("Content-Type", "application/json");
    request.setRequestHeader("X-Flotilla-Action", "logout");
    request.timeout = timeoutMs;
    request.onloadend = resolve;
    request.send("{}");
  });
}

export class Session {
  #tabs = new BroadcastChannel("logout");
  #refreshAt = 0;
  #onEnd;

  // onEnd must stop all requests, because each would open a login prompt.
  constructor(onEnd) {
    this.#onEnd = onEnd;
    this.name = document.getElementById("user");
    this.button = document.getElementById("logout");
    this.button.addEventListener("click", () => this.#logOut());
    this.#tabs.onmessage = ({ data }) => this.#draw(data);
  }

  // Authentication may be switched on or off while the page is open.
  async refresh() {
    if (Date.now() < this.#refreshAt) return;
    this.#refreshAt = Date.now() + refreshMs;
    try {
      const { user } = await get("/api/session", {}, timeoutMs);
      text(this.name, user ?? "");
      for (const node of [this.name, this.button]) show(node, Boolean(user));
    } catch {
      // The feed reports connection errors, and its next update retries.
      this.#refreshAt = 0;
    }
  }

  async #logOut() {
    this.#announce("pending");
    await replaceCredentials();
    const session = await get("/api/session", {}, timeoutMs).catch(() => null);
    this.#announce(session?.user === null ? "done" : "failed");
  }

  #announce(state) {
    this.#tabs.postMessage(state);
    this.#draw(state);
  }

  #draw(state) {
    this.#onEnd();
    const [message, action] = {
      pending: ["Logging out…", null],
      done: ["You are logged out.", button("Log in", () => location.reload(), { class: "primary" })],
      failed: ["The logout failed, so the browser may still have your password. Try again, or close the browser.",
        button("Try again", () => this.#logOut())],
    }[state];
    document.title = "Flotilla";
    document.body.replaceChildren(el("main", {}, el("h1", { text: "Flotilla" }), el("p", { role: "status", text: message }), action));
  }
}
