import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { count, duration } from "../format.js";
import { badge, card, empty, grid, meter, table } from "../parts.js";

const [TASKS, RUNNING] = ["isthmus_backend_tasks_total", "isthmus_backend_running"];
const TONES = { ready: "good", recovering: "warn", paused: "bad", away: "bad" };
const COLUMNS = [
    ["Backend", (row) => row.name],
    ["State", (row) => badge(row.state, TONES[row.state])],
    ["Running", (row) => meter(row.running, row.slots, count, "info")],
    ["Workers", (row) => count(row.workers), "number"],
    ["Tasks", (row) => count(row.tasks), "number"],
    ["Failures", (row) => count(row.failures), "number"],
    ["Overhead", (row) => duration(row.overhead_us), "number"],
];

export default {
    name: "backends",
    title: "Backends",
    icon: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
    order: 60,
    views: (params) => ({ list: "backends", history: historyOf(params, TASKS, RUNNING) }),
    tools: rangeChoice,
    render: ({ list, history }) => [
        card(
            null,
            table(list.backends, COLUMNS, empty("No backends", "A backend appears with its first worker.")),
        ),
        grid(
            chart("Tasks per second", history, lines(history, TASKS)),
            chart("Running", history, lines(history, RUNNING)),
        ),
    ],
};
