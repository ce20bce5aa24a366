// Metrics Overview: problems first, then figures, then how they went.

import { attr, el, keyed, show, text } from "./dom.js";
import { about, bytes, count, duration, exact, ms, plural, rate, unknown } from "./format.js";
import { Chart } from "./chart.js";
import { causes, severityMarks, style } from "./problems.js";
import { asText, bytesOf } from "./bytestext.js";
import { address, change } from "./route.js";
import { Table } from "./table.js";

const operations = ["get", "scan", "put", "append", "delete", "compareAndSet", "transact"];
const ranges = [[300, "5 min"], [900, "15 min"], [3600, "1 hour"]];
const shownProblems = 12;

function hostsTile({ report, error }) {
  const { hosts } = report.overview;
  const lost = hosts.filter((host) => host.status === "down" || host.status === "dead").length;
  const warning = error ? "▲ state unknown" : lost > 0 ? `▲ ${lost} down` : null;
  return { name: "Hosts", value: count(hosts.length), more: warning ?? "none down", mark: warning ? "warning-text" : "", link: address("hosts") };
}

function backupTile({ report: { backup }, error }) {
  const tile = { name: "Last backup", value: unknown, link: address("hosts") };
  if (error) return { ...tile, more: "▲ state unknown", mark: "warning-text" };
  if (!backup) return { ...tile, more: "no schedule" };
  const value = backup.ageSeconds === undefined ? "none yet" : `${duration(backup.ageSeconds * 1000)} ago`;
  return { ...tile, value, more: backup.problem ? "▲ see the problems" : "", mark: backup.problem ? "warning-text" : "" };
}

export class Overview {
  constructor(context) {
    this.context = context;
    const each = (prefix) => operations.map((name) => ({ name: `${prefix}.${name}`, label: name }));
    this.charts = [
      new Chart({ title: "Throughput", series: each("operations"), format: rate }),
      new Chart({ title: "Latency, p50", series: each("p50Ms"), format: ms }),
      new Chart({ title: "Latency, p99", series: each("p99Ms"), format: ms }),
      new Chart({ title: "Fsync time", series: [{ name: "fsync.p50Ms", label: "p50" }, { name: "fsync.p99Ms", label: "p99" }], format: ms }),
      new Chart({ title: "Replication lag, entries", series: [{ name: "lagEntries", label: "largest" }], format: count }),
      new Chart({ title: "Storage used", series: [{ name: "storage", label: "all replicas" }], format: bytes, base: 1024 }),
      new Chart({ title: "Keys", series: [{ name: "keys", label: "all shards" }], format: count }),
      new Chart({ title: "Healthy replicas", series: [{ name: "healthyNodes", label: "replicas" }], format: count }),
    ];
    this.allWell = el("p", { class: "well" }, el("span", { class: "mark ok", "aria-hidden": "true", text: severityMarks.ok }),
      " The cluster is healthy.");
    this.problemList = el("ul", { class: "problems" });
    this.moreProblems = el("p", { class: "muted" });
    this.tiles = el("dl", { class: "tiles" });
    this.rangeButtons = ranges.map(([seconds, label]) => el("button", { type: "button", text: label, "data-range": seconds,
      on: { click: () => change({ range: seconds === 300 ? null : seconds }) } }));
    this.historyError = el("p", { class: "muted", role: "status" });
    this.table = new Table({ caption: "Operations", key: (row) => row.operation, columns: [
      { id: "operation", label: "Operation", header: true, text: (row) => row.operation },
      { id: "rate", label: "Rate", numeric: true, text: (row) => rate(row.perSecond), title: (row) => exact(row.perSecond, " per second") },
      { id: "errors", label: "Errors", numeric: true, text: (row) => rate(row.errorsPerSecond), title: (row) => exact(row.errorsPerSecond, " per second"),
        mark: (row) => (row.errorsPerSecond > 0 ? "warning-text" : null) },
      { id: "p50", label: "p50", numeric: true, text: (row) => ms(row.p50Ms), title: (row) => exact(row.p50Ms, " ms") },
      { id: "p99", label: "p99", numeric: true, text: (row) => ms(row.p99Ms), title: (row) => exact(row.p99Ms, " ms") },
    ] });
    const hotKey = (row) => asText(bytesOf(row, "key") ?? new Uint8Array());
    this.hotKeys = new Table({ caption: "Hot keys", key: (row) => `${row.key ?? ""}${row.keyBase64 ?? ""}`, columns: [
      { id: "key", label: "Key", header: true, text: hotKey },
      { id: "shard", label: "Shard", numeric: true, text: (row) => String(row.shardId) },
      { id: "reads", label: "Reads", numeric: true, text: (row) => rate(row.readsPerSecond), title: (row) => exact(row.readsPerSecond, " per second") },
      { id: "writes", label: "Writes", numeric: true, text: (row) => rate(row.writesPerSecond), title: (row) => exact(row.writesPerSecond, " per second") },
    ] });
    this.hotSection = el("section", { "aria-labelledby": "hot-title", hidden: true }, el("h3", { id: "hot-title", text: "Hot keys" }),
      this.hotKeys.element);
    this.element = el("div", {},
      el("h2", { text: "Metrics Overview" }),
      el("section", { "aria-labelledby": "problems-title" }, el("h3", { id: "problems-title", text: "Problems" }),
        this.allWell, this.problemList, this.moreProblems),
      el("section", { "aria-label": "Figures" }, this.tiles),
      el("section", { "aria-labelledby": "history-title" },
        el("div", { class: "row" }, el("h3", { id: "history-title", text: "Live and history" }),
          el("div", { class: "segments", role: "group", "aria-label": "Time range" }, ...this.rangeButtons)),
        this.historyError, el("div", { class: "charts" },
          el("div", { class: "chart" }, el("h3", { text: "Operations since the last update" }), this.table.element), ...this.charts.map((chart) => chart.element))),
      this.hotSection);
  }

  update(data, params) {
    this.#drawProblems(data);
    this.#drawTiles(data);
    const known = new Map(data.metrics.operations.map((row) => [row.operation, row]));
    this.table.update(operations.map((operation) => known.get(operation) ?? { operation }));
    // An older server says nothing of them.
    const hotKeys = data.metrics.hotKeys ?? [];
    this.hotKeys.update(hotKeys);
    show(this.hotSection, hotKeys.length > 0);
    const range = ranges.find(([seconds]) => String(seconds) === params.range)?.[0] ?? 300;
    for (const node of this.rangeButtons) attr(node, "aria-pressed", String(Number(node.dataset.range) === range));
    const { samples } = this.context;
    samples.want(range, () => this.#drawCharts(range));
    this.#drawCharts(range);
  }

  #drawCharts(range) {
    const { samples } = this.context;
    text(this.historyError, samples.error ? `The history before this page was opened is missing: ${samples.error}` : "");
    const to = samples.times.at(-1) ?? this.context.feed.now();
    const { gapMs } = samples;
    for (const chart of this.charts) {
      chart.update({ times: samples.times, columns: samples.series, from: to - range * 1000, to, gapMs });
    }
  }

  #drawProblems(data) {
    const found = causes(data.problems);
    const shown = found.slice(0, shownProblems);
    show(this.allWell, data.status.sequence > 0 && found.every((problem) => problem.severity === "warning"));
    keyed(this.problemList, [...shown.entries()], ([index]) => index, () => el("li", {},
      el("span", { class: "mark", "aria-hidden": "true" }), el("a"), el("div", { class: "muted" }),
      el("div", { class: "muted" })),
    (node, [, problem]) => {
      const [mark, cause, remedy, effects] = node.children;
      const group = problem.groupId;
      attr(node, "class", style(problem));
      text(mark, severityMarks[style(problem)]);
      text(cause, `${problem.severity}: ${problem.subject}: ${problem.problem}`);
      attr(cause, "href", group === undefined ? null : address("topology", { group, open: group }));
      text(remedy, `Remedy: ${problem.remedy}`);
      text(effects, problem.effects.length > 0 ? `Effects: ${problem.effects.join(". ")}` : "");
    });
    show(this.moreProblems, found.length > shown.length);
    text(this.moreProblems, `and ${plural(found.length - shown.length, "more problem")}`);
  }

  // The same facts as in `flotilla status`.
  #drawTiles({ metrics, topology, moves, status }) {
    const { hosts: feed } = this.context;
    feed.follow(status.sequence);
    const used = metrics.storageCapacity > 0 ? (metrics.storageCapacity - metrics.storageFree) / metrics.storageCapacity : null;
    const ill = metrics.totalNodes - metrics.healthyNodes;
    const replicas = [topology.configCluster, ...topology.shardGroups].flatMap((group) => group.nodes);
    const disputed = replicas.filter((node) => node.disagreement).length;
    const link = address("topology", ill > 0 ? { health: "ill" } : {});
    const health = disputed > 0
      ? { name: "Inconsistent", value: count(disputed), more: "✕ replicas disagree", mark: "error-text", link }
      : { name: "Replicas", value: count(metrics.totalNodes), more: ill > 0 ? `▲ ${ill} not healthy` : "all healthy",
        mark: ill > 0 ? "warning-text" : "", link };
    const builds = [...new Set(replicas.map((node) => node.build ?? node.version).filter(Boolean))].sort();
    const pending = replicas.some((node) => node.finalizationPending);
    const managed = feed.report?.managed;
    const tiles = [
      managed && hostsTile(feed),
      health,
      { name: "Keys", value: about(metrics) + count(metrics.totalKeys), exact: about(metrics) + exact(metrics.totalKeys),
        more: `${plural(metrics.totalShards, "shard")}, ${plural(metrics.groups ?? topology.shardGroups.length, "group")}`, link: address("shards") },
      { name: "Storage used", value: bytes(metrics.totalStorage), exact: exact(metrics.totalStorage, " bytes"),
        more: used === null ? "" : `${bytes(metrics.storageFree)} free, ${(used * 100).toFixed(0)} % full` },
      { name: "Operations", value: rate(metrics.operationsPerSecond), exact: exact(metrics.operationsPerSecond, " per second") },
      { name: "Migrations", value: count(moves.live.length), link: address("moves") },
      managed && backupTile(feed),
      { name: "Version", value: builds.length > 1 ? "mixed" : builds[0]?.split(/[ +]/)[0] ?? unknown, exact: builds.join(", "),
        more: pending ? "▲ upgrade not finalized" : "", mark: pending ? "warning-text" : "" },
    ].filter(Boolean);
    keyed(this.tiles, tiles, (tile) => tile.name, (tile) => el("div", { class: "tile" }, el("dt", {},
      tile.link ? el("a", { text: tile.name }) : tile.name), el("dd"), el("dd", { class: "more" })),
    (node, tile) => {
      if (tile.link) attr(node.querySelector("a"), "href", tile.link);
      text(node.children[1], tile.value);
      attr(node.children[1], "title", tile.exact);
      text(node.children[2], tile.more ?? "");
      attr(node.children[2], "class", `more ${tile.mark ?? ""}`.trim());
    });
  }

  close() {
    for (const chart of this.charts) chart.close();
  }
}
