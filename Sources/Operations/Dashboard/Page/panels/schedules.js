import { actionButton, pauseButton } from "../actions.js";
import { h } from "../dom.js";
import { count, duration, moment } from "../format.js";
import { badge, card, empty, link, matches, searchBox, table, withNote } from "../parts.js";

function buttons(row) {
    const run = actionButton("Run now", {
        action: "run_schedule",
        question: `Run ${row.name} now?`,
        effect: "This is a further run. The next tick stays as it is.",
        answers: { "Run it": { name: row.name } },
    });
    return h(".tools", run, pauseButton("schedules", row, "Its ticks are skipped until it is resumed."));
}

function render({ list }, params) {
    const found = list.schedules.filter((row) => matches(params, row.name, row.function));
    const last = (row) => row.last_task ? link("task", { id: row.last_task }, moment(row.last_us)) : "–";
    const columns = [
        ["Schedule", (row) => withNote(row.name, row.function)],
        ["When", (row) => row.cron ? withNote(row.cron, row.timezone) : `every ${duration(row.every_us)}`],
        ["Next", (row) => row.paused ? badge("paused", "warn") : moment(row.next_us), "number"],
        ["Last", last, "number"],
        ["Runs", (row) => withNote(count(row.runs), row.running > 0 && `${row.running} running`), "number"],
        ["Failures", (row) => row.failures ? badge(count(row.failures), "bad") : "0", "number"],
        ["Skipped", (row) => count(row.skipped), "number"],
        found.some((row) => row.last_error) && ["Last error", (row) => h(".clamped", row.last_error), "wide"],
        ["", buttons, "number"],
    ];
    return card(null, table(found, columns, empty("No schedules", "client.schedule() makes one.")));
}

export default {
    name: "schedules",
    title: "Schedules",
    icon: "M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18zM12 7v5l3 2",
    order: 78,
    views: () => ({ list: "schedules" }),
    tools: (params) => [searchBox("Search schedules", params)],
    render,
};
