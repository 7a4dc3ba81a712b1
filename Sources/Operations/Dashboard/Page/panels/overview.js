import { RED } from "../canvas.js";
import { chart, historyOf, lines, range, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { bytes, count, number, plural, seconds } from "../format.js";
import { card, grid, link, notice, tiles } from "../parts.js";
import { href, query } from "../route.js";
import { timeline } from "../timeline.js";
import { SEVERITY_TONES } from "./alerts.js";
import { progress } from "./functions.js";

const [ENDED, TASKS, SLOTS, BUSY, RUN, WAIT, MEMORY] = [
    "isthmus_tasks_finished_total",
    "isthmus_tasks",
    "isthmus_slots",
    "isthmus_slots_busy",
    "isthmus_task_run_seconds",
    "isthmus_task_wait_seconds",
    "isthmus_scheduler_resident_bytes",
];

function jobsTile({ scheduled, retryable, waiting, running, failed }) {
    return {
        label: "Unfinished jobs",
        value: count(scheduled + retryable + waiting + running),
        note: h("span", { class: failed > 0 && "bad" }, `${count(failed)} failed`),
        to: href("jobs", { state: failed > 0 ? "failed" : "" }),
    };
}

function figures({ jobs, ...now }) {
    const tasks = (which) => href("tasks", { which });
    const rate = now.tasks_per_second;
    return tiles([
        {
            label: "Tasks per second",
            value: (rate < 100 ? number : count)(rate),
            note: plural(now.clients, "client"),
            to: href("functions"),
        },
        {
            label: "Busy slots",
            value: `${count(now.busy_slots)} / ${count(now.slots)}`,
            note: plural(now.workers, "worker"),
            to: href("workers"),
        },
        { label: "Running", value: count(now.running), note: "longest first", to: tasks("running") },
        {
            label: "Waiting",
            value: count(now.waiting + now.ready + now.assigned),
            note: `${count(now.ready + now.assigned)} for a slot`,
            to: tasks("waiting"),
        },
        { label: "Succeeded", value: count(now.succeeded), note: "see the slowest", to: tasks("slowest") },
        {
            label: "Failed",
            value: count(now.failed),
            note: `${count(now.cancelled)} cancelled`,
            tone: now.failed > 0 && "bad",
            to: tasks("failed"),
        },
        ...Object.values(jobs).some(Boolean) ? [jobsTile(jobs)] : [],
    ]);
}

function render({ overview, history, stream, functions }) {
    const quantiles = (metric) => lines(history, metric, (_, statistic) => statistic !== "rate" && statistic);
    const failures = lines(
        history,
        ENDED,
        ({ status }) => !["value", "cancelled"].includes(status) && "failed",
    );
    const ended = [
        ...lines(history, ENDED, ({ status }) => status === "value" && "succeeded"),
        ...failures.map((line) => ({ ...line, colour: RED })),
    ];
    const alert = (rule) => notice(SEVERITY_TONES[rule.severity], link("alerts", {}, rule.name), rule.why);
    return [
        h(".notices", overview.alerts.map(alert)),
        figures(overview),
        card("Task stream", timeline(stream, 220), link("stream", {}, "Explore")),
        grid(
            chart("Tasks per second", history, ended),
            chart(
                "Unfinished tasks",
                history,
                lines(history, TASKS, ({ state }) => state === "assigned" ? "ready" : state),
            ),
            chart("Run time", history, quantiles(RUN), seconds),
        ),
        card("Progress", progress(functions.functions.slice(0, 6)), link("functions", {}, "All functions")),
        grid(
            chart("Slots", history, [...lines(history, BUSY, "busy"), ...lines(history, SLOTS, "all")]),
            chart("Waiting time", history, quantiles(WAIT), seconds),
            chart("Memory of the scheduler", history, lines(history, MEMORY, "resident"), bytes),
        ),
    ];
}

export default {
    name: "overview",
    title: "Overview",
    icon: "M4 4h6v9H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 17h6v3H4z",
    order: 10,
    views: (params) => ({
        history: `${historyOf(params, ENDED, TASKS, SLOTS, BUSY, RUN, WAIT, MEMORY)}&without=function`,
        stream: query("stream", { seconds: range(params), columns: 300 }),
        functions: "functions",
    }),
    tools: rangeChoice,
    render,
};
