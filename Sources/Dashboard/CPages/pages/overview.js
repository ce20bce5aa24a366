// Metrics Overview: problems first, then figures, then how they went.

import { attr, el, keyed, show, text } from "./dom.js";
import { about, bytes, count, exact, ms, plural, rate } from "./format.js";
import { Chart } from "./chart.js";
import { severityMarks, style } from "./problems.js";
import { asText, bytesOf } from "./bytestext.js";
import { address, change } from "./route.js";
import { Table } from "./table.js";

const operations = ["get", "scan", "put", "append", "delete", "compareAndSet", "transact"];
const ranges = [[300, "5 min"], [900, "15 min"], [3600, "1 hour"]];
const shownProblems = 12;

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
      new Chart({ title: "Storage used", series: [{ name: "storage", label: "all nodes" }], format: bytes, base: 1024 }),
      new Chart({ title: "Keys", series: [{ name: "keys", label: "all shards" }], format: count }),
      new Chart({ title: "Healthy nodes", series: [{ name: "healthyNodes", label: "nodes" }], format: count }),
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
    const found = data.problems;
    const shown = found.slice(0, shownProblems);
    show(this.allWell, data.status.sequence > 0 && found.every((problem) => problem.severity === "warning"));
    keyed(this.problemList, [...shown.entries()], ([index]) => index, () => el("li", {},
      el("span", { class: "mark", "aria-hidden": "true" }), el("a"), el("div", { class: "muted" })),
    (node, [, problem]) => {
      const [mark, cause, remedy] = node.children;
      const group = problem.groupId;
      attr(node, "class", style(problem));
      text(mark, severityMarks[style(problem)]);
      text(cause, `${problem.severity}: ${problem.subject}: ${problem.problem}`);
      attr(cause, "href", group === undefined ? null : address("topology", { group, open: group }));
      text(remedy, `Remedy: ${problem.remedy}`);
    });
    show(this.moreProblems, found.length > shown.length);
    text(this.moreProblems, `and ${plural(found.length - shown.length, "more problem")}`);
  }

  #drawTiles({ metrics, topology, moves }) {
    const used = metrics.storageCapacity > 0 ? (metrics.storageCapacity - metrics.storageFree) / metrics.storageCapacity : null;
    const ill = metrics.totalNodes - metrics.healthyNodes;
    const disputed = [topology.configCluster, ...topology.shardGroups].flatMap((group) => group.nodes).filter((node) => node.disagreement).length;
    const link = address("topology", ill > 0 ? { health: "ill" } : {});
    const health = disputed > 0
      ? { name: "Inconsistent", value: count(disputed), more: "✕ replicas disagree", mark: "error-text", link }
      : { name: "Healthy", value: count(metrics.healthyNodes), more: ill > 0 ? `▲ ${ill} not healthy` : "all of them",
        mark: ill > 0 ? "warning-text" : "", link };
    const tiles = [
      { name: "Nodes", value: count(metrics.totalNodes), more: plural(metrics.groups ?? topology.shardGroups.length, "group"), link: address("topology") },
      health,
      { name: "Storage used", value: bytes(metrics.totalStorage), exact: exact(metrics.totalStorage, " bytes") },
      { name: "Capacity", value: bytes(metrics.storageCapacity), exact: exact(metrics.storageCapacity, " bytes"),
        more: used === null ? "" : `${bytes(metrics.storageFree)} free, ${(used * 100).toFixed(0)} % full` },
      { name: "Keys", value: about(metrics) + count(metrics.totalKeys), exact: about(metrics) + exact(metrics.totalKeys) },
      { name: "Shards", value: count(metrics.totalShards), more: moves.live.length > 0 ? `${moves.live.length} moving` : "none moving", link: address("shards") },
      { name: "Average load", value: exact(Math.round(metrics.averageLoad * 10) / 10), exact: exact(metrics.averageLoad), more: "shards per group" },
      { name: "Operations", value: rate(metrics.operationsPerSecond), exact: exact(metrics.operationsPerSecond, " per second") },
    ];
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
