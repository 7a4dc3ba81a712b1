import { pauseButton } from "../actions.js";
import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { h } from "../dom.js";
import { bytes, count } from "../format.js";
import { badge, card, empty, grid, matches, searchBox, table, withNote } from "../parts.js";

const MESSAGES = "isthmus_queue_messages";
const CHARTS = { ready: "Ready messages", held: "Held by consumers", dead: "Dead letters" };
const COLUMNS = [
    ["Queue", (row) => withNote(row.name, h("span.bad", row.paused ? "paused" : row.trouble))],
    ["Served by", (row) => row.served_by || "–"],
    ["Ready", (row) => count(row.ready), "number"],
    ["Delayed", (row) => count(row.delayed), "number"],
    ["Held", (row) => count(row.held), "number"],
    ["Dead", (row) => row.dead ? badge(count(row.dead), "bad") : "0", "number"],
    ["Consumers", (row) => count(row.consumers), "number"],
    ["Size", (row) => bytes(row.size_bytes), "number"],
    ["", (row) => pauseButton("queues", row, "The queue takes messages, and delivers none."), "number"],
];

function render({ list, history }, params) {
    const found = list.queues.filter((row) => matches(params, row.name));
    const inState = (wanted) =>
        lines(history, MESSAGES, ({ queue, state }) => state === wanted && matches(params, queue) && queue);
    return [
        card(null, table(found, COLUMNS, empty("No queues", "A queue appears with its first message."))),
        found.length > 0 &&
        grid(Object.entries(CHARTS).map(([state, title]) => chart(title, history, inState(state)))),
    ];
}

export default {
    name: "queues",
    title: "Queues",
    icon: "M3 13l3-8h12l3 8v6H3zM3 13h5l2 2h4l2-2h5",
    order: 80,
    views: (params) => ({ list: "queues", history: historyOf(params, MESSAGES) }),
    tools: (params) => [searchBox("Search queues", params), rangeChoice(params)],
    render,
};
