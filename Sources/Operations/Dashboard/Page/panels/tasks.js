import { h } from "../dom.js";
import { duration, moment } from "../format.js";
import { card, choice, empty, filter, link, searchBox, table, withNote } from "../parts.js";
import { query } from "../route.js";
import { cancelButton, failure, stateBadge, workerLink } from "./task.js";

const LISTS = {
    slowest: "Slowest",
    failed: "Failed",
    running: "Running",
    waiting: "Waiting",
    recent: "Recent",
};
const MORE = "There are more. Search to narrow the list.";
const which = (params) => params.which ?? "slowest";

function render({ list: { tasks, more } }, params) {
    const isPartial = ["waiting", "recent"].includes(which(params)) && (params.search || params.function);
    const nothing = params.search || params.function
        ? empty(
            more ? "None of the first 1,000 tasks matches" : "No task matches",
            "The search covers ids, names, workers and error messages.",
        )
        : empty(
            which(params) === "slowest" ? "No task has run yet" : `No ${which(params)} tasks`,
            which(params) === "waiting"
                ? ["Jobs that are delayed or paused have no task yet. See ", link("jobs", {}, "Jobs"), "."]
                : "They appear here by themselves.",
        );
    const columns = [
        ["Task", (task) => withNote(link("task", { id: task.id }, task.name), h("code", task.id))],
        ["State", stateBadge],
        tasks.some(failure) && ["Error", (task) => h(".clamped", failure(task)), "wide"],
        ["Worker", workerLink],
        ["Waited", (task) => duration(task.waited_us), "number"],
        ["Ran", (task) => duration(task.ran_us), "number"],
        tasks.some((task) => task.ended_us) && ["Ended", (task) => moment(task.ended_us), "number"],
        ["", cancelButton, "number"],
    ];
    return [
        card(null, table(tasks, columns, nothing)),
        more && h("small", isPartial ? "There are more, but only the first 1,000 tasks are searched." : MORE),
    ];
}

export default {
    name: "tasks",
    title: "Tasks",
    icon: "M3 7l2 2 4-4M3 17l2 2 4-4M13 7h8M13 17h8",
    order: 40,
    views: (params) => ({
        list: query("tasks", { which: which(params), search: params.search, function: params.function }),
    }),
    tools: (params) => [
        filter("function", params.function),
        searchBox("Search tasks", params),
        choice("Which tasks", "which", which(params), LISTS),
    ],
    render,
};
