import { count } from "../format.js";
import { badge, card, empty, link, matches, searchBox, table, withNote } from "../parts.js";

function restarts(row) {
    const limit = row.restarts_left == null ? "" : ` of ${count(row.restarts + row.restarts_left)}`;
    const text = count(row.restarts) + limit;
    return row.restarts ? badge(text, "warn") : text;
}

const COLUMNS = [
    ["Actor", (row) => withNote(link("task", { id: row.id }, row.name ?? row.id), row.name && row.id)],
    ["Type", (row) => withNote(row.type, row.language)],
    ["State", (row) => badge(row.state, row.state === "running" ? "good" : "warn")],
    ["Worker", (row) => row.worker ?? "–"],
    ["Concurrency", (row) => count(row.concurrency), "number"],
    ["Running calls", (row) => count(row.running_calls), "number"],
    ["Waiting", (row) => count(row.waiting_calls), "number"],
    ["Ended", (row) => count(row.ended_calls), "number"],
    ["Restarts", restarts, "number"],
];

function render({ list }, params) {
    const found = list.actors.filter((row) => matches(params, row.id, row.name ?? "", row.type));
    return [card(null, table(found, COLUMNS, empty("No actors", "client.actor() creates one.")))];
}

export default {
    name: "actors",
    title: "Actors",
    icon: "M12 12a4 4 0 1 0 0-8 4 4 0 0 0 0 8zM4 20c0-3 3-5 8-5s8 2 8 5",
    order: 75,
    views: () => ({ list: "actors" }),
    tools: (params) => [searchBox("Search actors", params)],
    render,
};
