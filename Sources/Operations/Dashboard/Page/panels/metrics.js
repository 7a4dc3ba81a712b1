import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { bytes, count, labels, number, percent, seconds } from "../format.js";
import { badge, card, empty, grid, link, searchBox, table, withNote } from "../parts.js";
import { query } from "../route.js";

const UNITS = { seconds, bytes, ratio: percent };
const formatOf = (name) => UNITS[name.match(/_(seconds|bytes|ratio)(_|$)/)?.[1]] ?? number;

const value = (row) => (row.kind === "histogram" ? count : formatOf(row.name))(row.value);
const statistic = (name) => [name, (row) => formatOf(row.name)(row.distribution?.[name]), "number"];

const COLUMNS = [
    ["Metric", (row) => withNote(link("metrics", { id: row.name }, row.name), row.help)],
    ["Labels", (row) => row.series ? `${count(row.series)} series` : h("code.clamped", labels(row.labels))],
    ["Kind", (row) => badge(row.kind, !row.help && "info")],
    ["Value or count", value, "number"],
    ...["p50", "p99", "max"].map(statistic),
];

/** One row for each metric. The sum of gauges may mean nothing, so it is left out. */
function summaries(all) {
    return [...Map.groupBy(all, (row) => row.name).values()].map((rows) => {
        if (rows.length === 1) return rows[0];
        const { name, kind, help } = rows[0];
        const value = kind === "gauge" ? null : rows.reduce((sum, row) => sum + Number(row.value), 0);
        return { name, kind, help, value, labels: {}, series: rows.length };
    });
}

function charts(history, name, kind) {
    const statistics = { gauge: ["value"], counter: ["rate"], histogram: ["p50", "p99", "rate"] }[kind] ?? [];
    return statistics.map((wanted) => {
        const found = lines(
            history,
            name,
            (pairs, statistic) => statistic === wanted && (labels(pairs) || "all"),
        );
        const title = `${name} ${{ value: "", rate: "per second" }[wanted] ?? wanted}`;
        return chart(
            title,
            history,
            found,
            kind === "histogram" && wanted === "rate" ? number : formatOf(name),
        );
    });
}

function render({ list, history }, { id }) {
    const rows = id ? list.metrics.filter((row) => row.name === id) : summaries(list.metrics);
    const nothing = empty(
        "No metric matches",
        "Tasks and clients record their own with ",
        h("code", "isthmus.metrics"),
        ".",
    );
    return [
        id
            ? grid(charts(history, id, rows[0]?.kind))
            : h("small", "Your own metrics come first. Choose one for its charts."),
        card(null, table(rows, COLUMNS, nothing, (row) => `${row.name} ${labels(row.labels)}`)),
        list.total > list.metrics.length &&
        h("small", `The first ${list.metrics.length} of ${count(list.total)} series.`),
    ];
}

export default {
    name: "metrics",
    title: "Metrics",
    icon: "M4 4v16h16M8 15l4-5 3 3 5-7",
    order: 90,
    views: (params) => ({
        list: query("metrics", { search: params.id ?? params.search, limit: params.id ? 200 : 1000 }),
        ...params.id && { history: historyOf(params, params.id) },
    }),
    tools: (params) => params.id ? rangeChoice(params) : searchBox("Search metrics", params),
    render,
};
