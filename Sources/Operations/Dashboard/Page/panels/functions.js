import { functionColour } from "../canvas.js";
import { h } from "../dom.js";
import { count, number, seconds } from "../format.js";
import { bar, card, empty, link, matches, searchBox, swatch, table } from "../parts.js";

const tasks = (which, row, ...text) => link("tasks", { which, function: row.name }, text);

function done({ succeeded, failed, cancelled, running, unfinished }) {
    const total = succeeded + failed + cancelled + unfinished;
    const parts = [[succeeded, "good"], [failed, "bad"], [cancelled, ""], [running, "info"]];
    return h(
        ".progress",
        bar(parts.map(([amount, tone]) => [amount / total, tone])),
        h("span", count(total - unfinished), h("span.muted", ` / ${count(total)}`)),
    );
}

export function progress(functions, more = []) {
    return table(functions, [
        ["Function", (row) => tasks("slowest", row, swatch(functionColour(row.number)), row.name)],
        ["Ended", done, "wide"],
        ["Running", (row) => count(row.running), "number"],
        [
            "Failed",
            (row) => row.failed ? tasks("failed", row, h("span.bad", count(row.failed))) : "0",
            "number",
        ],
        ["Per second", (row) => number(row.tasks_per_second), "number"],
        ["Run p50", (row) => seconds(row.run_seconds?.p50), "number"],
        ["Run p99", (row) => seconds(row.run_seconds?.p99), "number"],
        ...more,
    ], empty("No functions", "A function appears with its first task."));
}

export default {
    name: "functions",
    title: "Functions",
    icon: "M18 4h-2a4 4 0 0 0-4 4v8a4 4 0 0 1-4 4H6M8 11h8",
    order: 30,
    views: () => ({ functions: "functions" }),
    tools: (params) => searchBox("Search functions", params),
    render: ({ functions }, params) =>
        card(
            null,
            progress(functions.functions.filter((row) => matches(params, row.name)), [
                ["Wait p50", (row) => seconds(row.wait_seconds?.p50), "number"],
                ["Retries", (row) => count(row.retried), "number"],
            ]),
        ),
};
