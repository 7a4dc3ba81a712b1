import { actionButton, pauseButton } from "../actions.js";
import { h } from "../dom.js";
import { count, moment } from "../format.js";
import { badge, card, choice, empty, filter, link, searchBox, table, withNote } from "../parts.js";
import { query } from "../route.js";
import { changeButtons, stateBadge } from "./job.js";

const STATES = {
    scheduled: "Scheduled",
    waiting: "Waiting",
    running: "Running",
    succeeded: "Succeeded",
    failed: "Failed",
    cancelled: "Cancelled",
};
const PAUSE = "No further attempt of its jobs starts. Running ones go on.";

function countOf(state) {
    return (row) => {
        const text = state === "failed" ? badge(count(row[state]), "bad") : count(row[state]);
        return row[state] ? link("jobs", { function: row.name, state }, text) : "0";
    };
}

function buttons(row) {
    const retry = row.failed > 0 && actionButton("Retry failed", {
        action: "change_jobs",
        question: `Retry the failed jobs of ${row.name}?`,
        effect: "Each runs again with its arguments, and has all its retries.",
        answers: { "Retry them": { do: "retry", state: "failed", function: row.name } },
    });
    return h(".tools", retry, pauseButton("jobs", row, PAUSE));
}

const FUNCTIONS = [
    ["Function", (row) => withNote(row.name, row.paused && h("span.bad", "paused"))],
    ...Object.entries(STATES).map(([state, title]) => [title, countOf(state), "number"]),
    ["", buttons, "number"],
];

function render({ list: { functions, jobs, next_page } }, params) {
    if (!functions.length) return card(null, empty("No jobs", "client.enqueue() makes one."));
    const columns = [
        ["Job", (job) => withNote(link("job", { id: job.id }, job.path), h("code", job.id))],
        ["State", stateBadge],
        jobs.some((job) => job.error) && ["Error", (job) => h(".clamped", job.error), "wide"],
        ["Attempt", (job) => count(job.attempt), "number"],
        ["Due", (job) => moment(job.due_us), "number"],
        ["Ended", (job) => moment(job.ended_us), "number"],
        ["", changeButtons, "number"],
    ];
    const pages = h(
        ".tools",
        params.before && link("jobs", { ...params, before: "" }, "Latest"),
        next_page && link("jobs", { ...params, before: next_page }, "Older"),
    );
    return [
        card("Functions", table(functions, FUNCTIONS)),
        card(
            "Latest jobs",
            table(jobs, columns, empty("No job matches", "The search covers errors.")),
            pages,
        ),
    ];
}

export default {
    name: "jobs",
    title: "Jobs",
    icon: "M4 8h16v11H4zM9 8V5h6v3M4 13h16",
    order: 77,
    views: (params) => ({
        list: query("jobs", {
            state: params.state,
            function: params.function,
            error: params.search,
            before: params.before,
        }),
    }),
    tools: (params) => [
        filter("function", params.function),
        searchBox("Search errors", params),
        choice("Which jobs", "state", params.state ?? "", {
            "": "All",
            failed: STATES.failed,
            running: STATES.running,
            waiting: STATES.waiting,
            scheduled: STATES.scheduled,
        }),
    ],
    render,
};
