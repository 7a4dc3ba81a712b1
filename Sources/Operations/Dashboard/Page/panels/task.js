import { actionButton } from "../actions.js";
import { h } from "../dom.js";
import { duration, moment } from "../format.js";
import { badge, card, empty, facts, link, table } from "../parts.js";
import { query } from "../route.js";

export const STREAMS = { traceback: "Traceback", stdout: "Output", stderr: "Error output", log: "Log" };

export const failure = (task) => task.message || task.reason;
export const workerLink = ({ worker, worker_name }) =>
    worker ? link("workers", { id: worker }, worker_name ?? worker) : "–";

export function stateBadge({ state, status }) {
    if (!status) return badge(state, state === "running" && "info");
    return status === "value" ? badge("succeeded", "good") : badge(status, status !== "cancelled" && "bad");
}

export function cancelButton({ id, name, state }) {
    return state !== "ended" && actionButton("Cancel", {
        action: "cancel",
        question: `Cancel ${name}?`,
        effect: `The task ${id} is stopped, and the tasks that need its value do not run.`,
        answers: { "Cancel task": { id } },
    });
}

/** It follows its end, unless the reader has scrolled away from there. */
export function output(text) {
    function onscroll({ target }) {
        target.isHeld = target.scrollTop + target.clientHeight < target.scrollHeight - 8;
    }
    function updated(element) {
        if (!element.isHeld) element.scrollTop = element.scrollHeight;
    }
    return h("pre", { tabindex: 0, onscroll, updated }, text);
}

function render({ story, stack }) {
    const { task } = story;
    const other = (id) => h("div", link("task", { id }, h("code", id)));
    const text = (stream) =>
        story.output.filter((part) => part.stream === stream).map((part) => part.text).join("");
    const about = facts({
        Id: h("code", task.id),
        Worker: workerLink(task),
        Waited: duration(task.waited_us),
        Ran: duration(task.ran_us),
        Ended: moment(task.ended_us),
        Parent: story.parent && other(story.parent),
        "Depends on": story.dependencies.length > 0 && story.dependencies.map(other),
    });
    const attempts = table(
        story.attempts,
        [
            ["Attempt", (row) => row.attempt],
            ["State", stateBadge],
            ["Worker", workerLink],
            story.attempts.some(failure) && ["Error", (row) => h(".clamped", failure(row)), "wide"],
            ["Ran", (row) => duration(row.ran_us), "number"],
            ["Ended", (row) => moment(row.ended_us), "number"],
        ],
        empty("Not started"),
        (row) => row.attempt,
    );
    const told = h(".story", h("p", story.summary), story.details.map((line) => h("p.muted", line)));
    return [
        card(task.name, h(".body", told, about), stateBadge(task)),
        task.state === "running" && stack && card("Stack", output(stack.stack)),
        Object.entries(STREAMS).map(([stream, title]) => text(stream) && card(title, output(text(stream)))),
        card("Attempts", attempts),
    ];
}

export default {
    name: "task",
    title: "Task",
    parent: "tasks",
    views: ({ id }) => ({ story: query("task", { id }), stack: query("stack", { id }) }),
    optional: ["stack"],
    tools: (_, { story }) => story && cancelButton(story.task),
    render,
};
