// Managed hosts, their replicas, and the progress of placement.

import { attr, el, keyed, show, text } from "./dom.js";
import { bytes, duration, plural, rate, unknown } from "./format.js";
import { commandColumns } from "./group.js";
import { Table } from "./table.js";

const statusMarks = { up: "ok-text", down: "error-text", dead: "error-text" };

function column(id, label, value, more = {}) {
  return { id, label, value, text: (row) => (value(row) === "" ? "–" : value(row) ?? "–"), ...more };
}

function usageColumn(id, label, value, format, more = {}) {
  const known = ({ usage }) => (usage ? value(usage) : undefined);
  return { id, label, numeric: true, value: known, ...more,
    text: (host) => (Number.isFinite(known(host)) ? format(host.usage) : unknown) };
}

export class Hosts {
  constructor({ hosts }) {
    this.feed = hosts;
    this.error = el("p", { class: "banner warning", hidden: true });
    this.summary = el("p", { class: "muted", text: "Loading…" });
    this.activities = el("ul", { class: "remarks" });
    this.backup = el("p");
    this.backupProblem = el("p", { class: "error-text" });
    this.hosts = new Table({ caption: "Hosts", key: (host) => host.id, columns: [
      column("address", "Address", (host) => host.address, { header: true, title: (host) => `ID ${host.id}` }),
      column("status", "Status", (host) => host.status, { mark: (host) => statusMarks[host.status] ?? "warning-text" }),
      column("zone", "Zone", (host) => host.zone),
      column("replicas", "Replicas", (host) => host.replicas.length, { numeric: true }),
      column("leaders", "Leaders", (host) => host.replicas.filter((replica) => replica.leader).length, { numeric: true }),
      usageColumn("disk", "Disk free", (usage) => usage.diskFreeBytes,
        (usage) => `${bytes(usage.diskFreeBytes)} of ${bytes(usage.diskBytes)}`),
      usageColumn("cpu", "CPU", (usage) => usage.cpuPercent, (usage) => `${usage.cpuPercent}%`,
        { title: () => "The host and its replicas; one busy core is 100%" }),
      usageColumn("memory", "Memory", (usage) => usage.memoryBytes, (usage) => bytes(usage.memoryBytes),
        { title: () => "Resident memory of the host and its replicas, with mapped files" }),
      column("version", "Version", (host) => host.usage?.version, { wideOnly: true }),
      column("redis", "Redis", (host) => host.redisAddress, { wideOnly: true }),
      column("http", "HTTP", (host) => host.httpAddress, { wideOnly: true }),
    ] });
    this.replicas = new Table({ caption: "Replicas", key: (row) => `${row.groupId} ${row.id}`, sort: "group", columns: [
      column("group", "Group", (row) => row.groupId, { header: true, text: (row) => row.groupId || "controller" }),
      column("host", "Host", (row) => row.host),
      column("address", "Address", (row) => row.address, { wideOnly: true }),
      column("state", "State", (row) => (row.leader ? `${row.state}, leader` : row.state)),
      column("engine", "Engine", (row) => row.engine),
      column("problem", "Problem", (row) => row.problem, { mark: (row) => (row.problem ? "error-text" : null) }),
    ] });
    this.clients = el("p");
    this.commands = new Table({ caption: "Redis commands", columns: commandColumns("Host"),
      key: (row) => `${row.name} ${row.node}`, pageSize: 10, sort: "rate", descending: true });
    const section = (title, body) => el("section", {}, el("h3", { text: title }), body);
    this.details = el("div", { hidden: true }, el("section", {}, this.hosts.element), section("Placement", this.activities),
      section("Backups", el("div", {}, this.backup, this.backupProblem)), section("Replicas", this.replicas.element),
      section("Redis clients", el("div", {}, this.clients, this.commands.element)));
    this.element = el("div", {}, el("h2", { text: "Hosts" }), this.error, this.summary, this.details);
  }

  update({ status, topology }) {
    this.#drawRedis(Object.entries(topology.redisByHost ?? {}));
    this.feed.follow(status.sequence);
    const { report, error } = this.feed;
    if (report) this.#draw(report);
    text(this.error, `The hosts could not be updated: ${error}`);
    show(this.error, error !== null);
  }

  #drawRedis(hosts) {
    const sum = (name) => hosts.reduce((total, [, redis]) => total + redis[name], 0);
    text(this.clients, `${plural(sum("connections"), "connection")} on ${plural(hosts.length, "reporting host")}, `
      + `commands ${rate(sum("commandsPerSecond"))}, slow ${rate(sum("slowPerSecond"))}.`);
    const commands = hosts.flatMap(([node, redis]) => redis.commands.map((command) => ({ node, ...command })));
    show(this.commands.element, commands.length > 0);
    this.commands.update(commands);
  }

  #draw({ managed, overview, backup }) {
    show(this.details, managed);
    if (!managed) return text(this.summary, "This cluster has no managed hosts. Topology shows its replicas.");
    const { hosts, activities, settings, paused } = overview;
    text(this.summary, `${plural(hosts.length, "host")}, ${plural(settings.replicas, "replica")} per group. `
      + (settings.groups ? `At least ${plural(settings.groups, "group")}. ` : "")
      + `A host that is down is replaced after ${duration(settings.replaceAfterSeconds * 1000)}.`
      + (paused ? " Placement is paused." : ""));
    this.hosts.update(hosts);
    this.replicas.update(hosts.flatMap((host) => host.replicas.map((replica) => ({ ...replica, host: host.address }))));
    const lines = activities.map((each) => [`${each.subject}${each.waiting ? " (waiting)" : ""}: ${each.text}`, each.waiting]);
    if (lines.length === 0) lines.push(["No change is in progress.", false]);
    keyed(this.activities, [...lines.entries()], ([index]) => index, () => el("li"), (node, [, [line, waiting]]) => {
      text(node, line);
      attr(node, "class", waiting ? "warning-text" : null);
    });
    text(this.backup, backup?.summary ?? "No backups are scheduled.");
    text(this.backupProblem, backup?.problem ?? "");
  }

  close() {}
}
