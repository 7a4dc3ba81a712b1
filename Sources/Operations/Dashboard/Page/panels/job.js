import { actionButton } from "../actions.js";
import { h } from "../dom.js";
import { count, moment } from "../format.js";
import { badge, card, empty, facts, link, table } from "../parts.js";
import { query } from "../route.js";
import { output, STREAMS } from "./task.js";

const TONES = { running: "info", succeeded: "good", failed: "bad" };

export const stateBadge = ({ state }) => badge(state, TONES[state]);

export function changeButtons({ id, path, state, ended_us }) {
    const button = (label, effect) =>
        actionButton(label, {
            action: "change_jobs",
            question: `${label} this job of ${path}?`,
            effect,
            answers: { [`${label} job`]: { do: label.toLowerCase(), id } },
        });
    return h(
        ".tools",
        ["failed", "cancelled"].includes(state) && button("Retry", "It runs again, with all its retries."),
        ended_us
            ? button("Delete", "Its arguments, errors and result are gone for good.")
            : button("Cancel", "It does not start, or is stopped."),
    );
}

function render({ shown: { job } }) {
    const total = job.total == null ? "" : ` of ${count(job.total)}`;
    const about = facts({
        Id: h("code", job.id),
        Key: job.key,
        Enqueued: moment(job.enqueued_us),
        Due: moment(job.due_us),
        Ended: moment(job.ended_us),
        "Kept until": moment(job.expires_us),
        Progress: job.done != null && `${count(job.done)}${total} ${job.message}`,
        Task: job.task && link("task", { id: job.task }, h("code", job.task)),
    });
    const hint = job.has_arguments &&
        h("p.muted", "A client's key shows its arguments: ", h("code", "isthmus jobs show ID --arguments"));
    const columns = [
        ["Attempt", (row) => row.attempt],
        ["Error", (row) => h(".clamped", row.error), "wide"],
        ["Time", (row) => moment(row.time_us), "number"],
    ];
    const errors = table(job.errors, columns, empty("None"), (row) => `${row.attempt} ${row.time_us}`);
    return [
        card(job.path, h(".body", h(".story", job.error && h("p", job.error), hint), about), stateBadge(job)),
        card("Failed attempts", errors),
        Object.entries(STREAMS).map(([stream, title]) => job[stream] && card(title, output(job[stream]))),
    ];
}

export default {
    name: "job",
    title: "Job",
    parent: "jobs",
    views: ({ id }) => ({ shown: query("job", { id }) }),
    tools: (_, { shown }) => shown && changeButtons(shown.job),
    render,
};
