import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { count, duration, moment, number, percent, plural } from "../format.js";
import { badge, card, empty, grid, notice, table, tiles, withNote } from "../parts.js";

const CURVES = {
    demand: "isthmus_scaling_demand_nodes",
    forecast: "isthmus_scaling_forecast_nodes",
    wanted: "isthmus_scaling_wanted_workers",
    serving: "isthmus_scaling_nodes",
};
const TONES = { start: "good", failure: "bad" };
const DECISIONS_SHOWN = 50;

const money = (amount) => amount.toFixed(2);
const inState = (nodes, ...states) => count(nodes.filter((node) => states.includes(node.state)).length);

function forecast(pool) {
    if (pool.forecast_error === undefined) return "–";
    const note = `error ${percent(pool.forecast_error)}${pool.forecast_used ? "" : ", not used"}`;
    return withNote(number(pool.forecast), note);
}

const POOLS = [
    ["Pool", (pool) => withNote(pool.name, `${pool.provider}, ${pool.min} to ${pool.max}`)],
    ["Demand", (pool) => number(pool.demand), "number"],
    ["Forecast", forecast, "number"],
    ["Wanted", (pool) => count(pool.wanted), "number"],
    ["Serving", (pool) => inState(pool.nodes, "serving"), "number"],
    ["Start time", (pool) => duration(pool.start_us), "number"],
    ["Spent", (pool) => money(pool.spent), "number"],
    ["Why", (pool) => pool.reason, "wide"],
];
const DECISIONS = [
    ["Time", (entry) => moment(entry.time_us)],
    ["Pool", (entry) => entry.pool],
    ["Decision", (entry) => badge(entry.action, TONES[entry.action])],
    ["Nodes", (entry) => entry.node ?? count(entry.count || null)],
    ["Why", (entry) => entry.reason, "wide"],
];

function figures(report) {
    const nodes = report.pools.flatMap((pool) => pool.nodes);
    const budget = report.budget_per_hour;
    const leaving = inState(nodes, "missing", "draining", "stopping");
    return tiles([
        {
            label: "Serving nodes",
            value: inState(nodes, "serving"),
            note: `${inState(nodes, "starting")} starting, ${leaving} leaving`,
        },
        {
            label: "Cost per hour",
            value: money(report.cost_per_hour),
            note: budget === undefined ? "no budget" : `budget ${money(budget)}`,
        },
        { label: "Spent", value: money(report.spent), note: "under this leader" },
        { label: "Policy", value: report.policy, note: plural(report.pools.length, "pool") },
    ]);
}

function render({ report, history }) {
    if (!report.enabled) {
        return card(null, empty("No autoscaler", "Start the scheduler with ", h("code", "--autoscale"), "."));
    }
    if (!report.leader) return card(null, empty("Standing by", "Only the leader starts and stops nodes."));
    const curves = (name) =>
        Object.entries(CURVES).flatMap(([title, metric]) =>
            lines(history, metric, ({ pool, state = title }) => pool === name && state === title && title)
        );
    const decisions = report.decisions.slice(0, DECISIONS_SHOWN);
    return [
        report.dry_run && notice("warn", "Dry run", "No node is started or stopped."),
        figures(report),
        card("Pools", table(report.pools, POOLS)),
        grid(report.pools.map(({ name }) => chart(`Nodes of ${name}`, history, curves(name)))),
        card("Decisions", table(decisions, DECISIONS, empty("No decision yet"), (entry) => entry.time_us)),
    ];
}

export default {
    name: "scaling",
    title: "Scaling",
    icon: "M3 19h5v-5h5V9h5V4h3",
    order: 55,
    views: (params) => ({ report: "scaling", history: historyOf(params, ...Object.values(CURVES)) }),
    tools: rangeChoice,
    render,
};
