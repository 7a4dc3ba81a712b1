import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { bytes, count, seconds } from "../format.js";
import { card, empty, grid, meter, table, withNote } from "../parts.js";

const [MEMORY, SPILLED] = ["isthmus_store_memory_bytes", "isthmus_store_spilled_bytes"];
const [STATE, COMMITS] = ["isthmus_state_bytes", "isthmus_state_commit_seconds"];
const COLUMNS = [
    ["Node", (row) => withNote(row.name, h("span.bad", row.trouble))],
    ["Memory", (row) => meter(row.memory_bytes, row.memory_max_bytes, bytes)],
    ["Disk", (row) => meter(row.spilled_bytes, row.spill_max_bytes, bytes)],
    ["Objects", (row) => count(row.objects), "number"],
    ["Waiting", (row) => count(row.waiting), "number"],
    ["Transfers", (row) => count(row.transfers), "number"],
    ["Received", (row) => bytes(row.received_bytes), "number"],
    ["Sent", (row) => bytes(row.sent_bytes), "number"],
];

function stateStore({ durability }, history) {
    if (durability === "none") {
        return card(
            "State store",
            empty("Tasks end with this scheduler", h("code", "--no-state"), " keeps nothing."),
        );
    }
    const quantiles = lines(history, COMMITS, (_, statistic) => statistic !== "rate" && statistic);
    return grid(
        chart("Size of the state store", history, lines(history, STATE, "stored"), bytes),
        chart("Time to store a commit", history, quantiles, seconds),
    );
}

function render({ list, history, overview }) {
    const nothing = empty("No large values", "Object stores keep arguments and results of more than 1 MiB.");
    return [
        card("Object stores", table(list.stores, COLUMNS, nothing, (row) => row.node)),
        list.stores.length > 0 && grid(
            chart("In memory", history, lines(history, MEMORY), bytes),
            chart("On disk", history, lines(history, SPILLED), bytes),
        ),
        stateStore(overview, history),
    ];
}

export default {
    name: "stores",
    title: "Stores",
    icon: "M4 6a8 3 0 1 0 16 0A8 3 0 1 0 4 6v12a8 3 0 0 0 16 0V6M4 12a8 3 0 0 0 16 0",
    order: 70,
    views: (params) => ({ list: "stores", history: historyOf(params, MEMORY, SPILLED, STATE, COMMITS) }),
    tools: rangeChoice,
    render,
};
