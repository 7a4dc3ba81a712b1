import { actionButton } from "../actions.js";
import { chart, historyOf, lines, range, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { bytes, count, duration, moment, number, percent } from "../format.js";
import {
    badge,
    card,
    empty,
    facts,
    grid,
    link,
    matches,
    meter,
    searchBox,
    table,
    withNote,
} from "../parts.js";
import { query } from "../route.js";
import { timeline } from "../timeline.js";

const ROWS_MAX = 200;
const LOST_SECONDS_MIN = 3600;
const TONES = { connected: "good", draining: "warn", silent: "bad" };
const CHARTS = [
    ["Busy slots", "isthmus_worker_slots_busy", number],
    ["Cpu of the machine", "isthmus_worker_cpu_ratio", percent],
    ["Memory of the machine", "isthmus_worker_memory_ratio", percent],
    ["Memory of worker and executors", "isthmus_worker_resident_bytes", bytes],
    ["Received per second", "isthmus_worker_received_bytes_per_second", bytes],
    ["Sent per second", "isthmus_worker_sent_bytes_per_second", bytes],
];

function drainButton({ id, name, state }) {
    return state !== "draining" && actionButton("Drain", {
        action: "drain",
        question: `Drain ${name}?`,
        effect: "It takes no more tasks, finishes those that run, and then stops.",
        answers: { "Drain worker": { id } },
    });
}

function state({ state, paused = [] }) {
    const isPaused = state === "connected" && paused.length > 0;
    return isPaused ? withNote(badge("paused", "warn"), paused.join(", ")) : badge(state, TONES[state]);
}

/** Engines do not report their usage. */
const used = (cell) => ({ usage }) => usage ? cell(usage) : "–";
const disk = ({ disk_share: share, disk_free_bytes: free }) =>
    share || free ? withNote(percent(share), `${bytes(free)} free`) : "–";
const network = (usage) =>
    withNote(`${bytes(usage.received_bytes_per_second)}/s in`, `${bytes(usage.sent_bytes_per_second)}/s out`);

const EXECUTORS = [
    ["Process", (row) => row.pid],
    ["Cpu", (row) => percent(row.cpu), "number"],
    ["Memory", (row) => bytes(row.resident_bytes), "number"],
    ["Peak memory", (row) => bytes(row.peak_bytes), "number"],
];

const COLUMNS = [
    ["Worker", (row) => withNote(link("workers", { id: row.id }, row.name), row.host)],
    ["State", state],
    ["Slots", (row) => meter(row.busy_slots, row.slots, count, "info")],
    [
        "Cpus",
        used(({ cpu_share, cpus }) => meter(Math.round(cpu_share * cpus * 10) / 10, cpus, number, "info")),
    ],
    ["Memory", used((usage) => meter(usage.memory_used_bytes, usage.memory_total_bytes, bytes))],
    ["Load", used((usage) => number(usage.load)), "number"],
    ["Disk", used(disk), "number"],
    ["Network", used(network), "number"],
    ["Queued", (row) => count(row.queued), "number"],
    ["", drainButton, "number"],
];

function details(worker) {
    const resources = worker.resources.map(({ name, taken, offered }) => [
        `Reserved ${name}`,
        meter(taken, offered, name === "memory" ? bytes : (amount) => number(amount / 1000), "info"),
    ]);
    const about = facts({
        Id: h("code", worker.id),
        "Connected for": duration(worker.connected_us),
        Python: worker.python,
        Labels: worker.labels,
        ...Object.fromEntries(resources),
    });
    const executors = table(
        worker.usage?.executors ?? [],
        EXECUTORS,
        empty("None reported"),
        (row) => row.pid,
    );
    return grid(
        card("Details", h(".body", about), link("tasks", { search: worker.name }, "Its tasks")),
        card("Executors", executors),
    );
}

const LOST_COLUMNS = [
    COLUMNS[0],
    ["State", () => badge("lost", "bad")],
    ["Since", (row) => moment(row.lost_us)],
];

function render({ workers: { workers, lost }, history, stream, overview }, params) {
    const isWanted = (row, ...texts) =>
        params.id ? row.id === params.id : matches(params, row.name, row.host, ...texts);
    const found = workers.filter((row) => isWanted(row, row.labels, row.state));
    const since = params.id ? 0 : overview.now_us - Math.max(range(params), LOST_SECONDS_MIN) * 1e6;
    const gone = lost.filter((row) => row.lost_us >= since && isWanted(row, "lost"));
    const names = new Set([...found, ...gone].map((row) => row.name));
    // The past also has workers that have left.
    const isDrawn = (name) => names.has(name) || !params.id && matches(params, name);
    const named = (metric) => lines(history, metric, ({ worker }) => isDrawn(worker) && worker);
    const nothing = params.id || params.search
        ? empty("No such worker is connected", link("workers", {}, "Show all workers"))
        : empty("No workers", "Start one with ", h("code", "isthmus worker"), ".");
    return [
        !(params.id && gone.length) && card(null, table(found.slice(0, ROWS_MAX), COLUMNS, nothing)),
        found.length > ROWS_MAX &&
        h("small", `${ROWS_MAX} of ${count(found.length)}. Search to narrow the list.`),
        gone.length > 0 && card("Lost workers", table(gone, LOST_COLUMNS)),
        params.id && found.map(details),
        stream?.workers.length > 0 && card("Task stream", timeline(stream, 200, params.id)),
        (found.length > 0 || named(CHARTS[0][1]).length > 0) &&
        grid(CHARTS.map(([title, metric, format]) => chart(title, history, named(metric), format))),
    ];
}

export default {
    name: "workers",
    title: "Workers",
    icon: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
    order: 50,
    views: (params) => ({
        workers: "workers",
        history: historyOf(params, ...CHARTS.map(([, metric]) => metric)),
        ...params.id && { stream: query("stream", { worker: params.id, seconds: range(params) }) },
    }),
    tools: (params) => [!params.id && searchBox("Search workers", params), rangeChoice(params)],
    render,
};
