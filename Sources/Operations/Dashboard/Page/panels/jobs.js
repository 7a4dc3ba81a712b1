import { actionButton, pauseButton } from "../actions.js";
import { h } from "../dom.js";
import { count, moment, plural } from "../format.js";
import { badge, card, choice, empty, filter, link, notice, searchBox, table, withNote } from "../parts.js";
import { query } from "../route.js";
import { get } from "../server.js";
import { changeButtons, CHANGES, due, NOT_IDEMPOTENT, phrase, stateBadge } from "./job.js";

const STATES = {
    scheduled: "Scheduled",
    retryable: "Retryable",
    waiting: "Waiting",
    running: "Running",
    succeeded: "Succeeded",
    failed: "Failed",
    cancelled: "Cancelled",
};
/** What can be done to all jobs in a state. The running ones are soon others than those that were shown. */
const BULK_CHANGES = {
    scheduled: ["run_now", "cancel"],
    retryable: ["run_now", "cancel"],
    waiting: ["cancel"],
    succeeded: ["delete"],
    failed: ["retry", "delete"],
    cancelled: ["retry", "delete"],
};
const PAUSE = "No further attempt of its jobs starts. Running ones go on.";
const [FUNCTIONS_MAX, ERRORS_MAX] = [100, 10];

/** Every list, count, link and button of the panel passes these on, so that all mean the same jobs. */
const narrowing = ({ function: name, search, error_group }) => ({ function: name, search, error_group });
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/**
 * Changes the jobs that pass a filter. They are counted when the dialog opens, and the action leaves out
 * those that are enqueued or end while the operator reads it.
 */
function bulkButton(label, change, chosen) {
    return actionButton(label, async () => {
        const { matching } = await get("job_counts", { ...chosen, limit: 0 });
        const total = change === "run_now" ? matching.not_due : matching.states[chosen.state];
        if (!total) return { question: "No job is left for this" };
        const risky = change === "retry" ? matching.not_idempotent : 0;
        const { until, as_of } = matching;
        const params = { ...chosen, do: change, until, as_of, may_skip: true };
        const scope = [
            chosen.function && `of ${chosen.function}`,
            chosen.search && `that match “${chosen.search}”`,
            chosen.error_group && "with this error",
        ];
        const jobs = [plural(total, `${chosen.state} job`), ...scope].filter(Boolean).join(" ");
        const careful = risky < total && { [`Retry the other ${count(total - risky)}`]: params };
        return {
            action: "change_jobs",
            question: `${phrase(change, jobs)}?`,
            effect: `Each ${CHANGES[change][1]}.`,
            details: risky > 0 &&
                notice("warn", `Not idempotent: ${plural(risky, "job")}`, `Each ${NOT_IDEMPOTENT}.`),
            answers: risky
                ? { ...careful, [`Retry all ${count(total)}`]: { ...params, force: true } }
                : { [phrase(change, "them")]: params },
            sequel: (reply, { force }) => surprise(reply, force ? total : total - risky),
        };
    });
}

function surprise({ changed, skipped }, expected) {
    return changed !== expected && {
        question: `Changed ${plural(changed, "job")}, not ${count(expected)}`,
        effect: "Jobs have changed their state since they were counted, or were skipped.",
        details: Object.entries(skipped).map(([why, jobs]) =>
            notice("warn", `Skipped ${plural(jobs, "job")}`, why)
        ),
    };
}

function functionsCard(rows, total, params) {
    const chosen = (row, state) => ({ ...narrowing(params), function: row.name, state });
    const countOf = (state) => (row) => {
        const text = state === "failed" ? badge(count(row[state]), "bad") : count(row[state]);
        return row[state] ? link("jobs", chosen(row, state), text) : "0";
    };
    const buttons = (row) =>
        h(
            ".tools",
            row.failed > 0 && bulkButton("Retry failed", "retry", chosen(row, "failed")),
            pauseButton("jobs", row, PAUSE),
        );
    const columns = [
        ["Function", (row) => withNote(row.name, row.paused && h("span.bad", "paused"))],
        ...Object.entries(STATES).map(([state, title]) => [title, countOf(state), "number"]),
        ["", buttons, "number"],
    ];
    // A paused function needs its button, also if it has no jobs.
    const shown = rows.toSorted((a, b) => b.paused - a.paused || b.failed - a.failed).slice(0, FUNCTIONS_MAX);
    const rest = total - sum(shown.flatMap((row) => Object.keys(STATES).map((state) => row[state])));
    const more = shown.length === FUNCTIONS_MAX && rest > 0 &&
        h("small", `Other functions have ${plural(rest, "job")}`);
    shown.sort((a, b) => a.name.localeCompare(b.name));
    return shown.length > 0 && card("Functions", table(shown, columns), more);
}

function errorsCard({ errors, states }, params) {
    const chosen = ({ example, group }) => ({
        ...narrowing(params),
        function: example.path,
        error_group: group,
        state: "failed",
    });
    const columns = [
        ["Jobs", (row) => link("jobs", chosen(row), badge(plural(row.count, "job"), "bad"))],
        ["Function", (row) => row.example.path],
        ["Latest error", (row) => h(".clamped", row.example.error), "wide"],
        ["Time", (row) => moment(row.example.ended_us), "number"],
        ["", (row) => h(".tools", bulkButton("Retry these", "retry", chosen(row))), "number"],
    ];
    const shown = errors.slice(0, ERRORS_MAX);
    const rest = states.failed - sum(shown.map((row) => row.count));
    return shown.length > 0 && card(
        "Failed jobs by error",
        table(shown, columns, null, (row) => `${row.group} ${row.example.path}`),
        rest > 0 && h("small", `Other errors have ${plural(rest, "job")}`),
    );
}

function jobsCard({ jobs, next_page }, total, now, params) {
    // The row says as much about a job in backoff, and has room for little more than the error itself.
    const error = (job) => h(".clamped", job.error?.replace(/^attempt \d+ has failed, and is retried: /, ""));
    const columns = [
        ["Job", (job) => withNote(link("job", { id: job.id }, job.path), h("code", job.id))],
        jobs.some((job) => job.key) && ["Key", (job) => h(".clamped.key", job.key)],
        ["State", (job) => withNote(stateBadge(job), job.attempt > 0 && `attempt ${count(job.attempt)}`)],
        jobs.some((job) => job.error) && ["Error", error, "wide"],
        ["Due or ended", (job) => job.ended_us ? moment(job.ended_us) : due(job, now), "number"],
        ["", (job) => changeButtons(job), "number"],
    ];
    const chosen = { ...narrowing(params), state: params.state };
    const tools = h(
        ".tools",
        h("small", plural(total, "job")),
        total > 0 &&
            BULK_CHANGES[params.state]?.map((change) => bulkButton(phrase(change, "all"), change, chosen)),
        params.before && link("jobs", { ...params, before: "" }, "Latest"),
        next_page && link("jobs", { ...params, before: next_page }, "Older"),
    );
    const nothing = empty("No job matches", "Search for a whole id, a whole key, or a part of an error.");
    return card("Latest jobs", table(jobs, columns, nothing), tools);
}

function render({ list, counts: { matching }, overview }, params) {
    if (!list.functions.length || !matching) {
        return card(null, empty("No jobs", "client.enqueue() makes one."));
    }
    const isNarrowed = Object.values(narrowing(params)).some(Boolean);
    const total = sum(Object.values(matching.states));
    return [
        functionsCard(isNarrowed ? matching.functions : list.functions, total, params),
        (params.state || "failed") === "failed" && errorsCard(matching, params),
        jobsCard(list, matching.states[params.state] ?? total, overview.now_us, params),
    ];
}

export default {
    name: "jobs",
    title: "Jobs",
    icon: "M4 8h16v11H4zM9 8V5h6v3M4 13h16",
    order: 77,
    views: (params) => ({
        list: query("jobs", { ...narrowing(params), state: params.state, before: params.before }),
        counts: query("job_counts", { ...narrowing(params), limit: FUNCTIONS_MAX }),
    }),
    tools: (params) => [
        filter("function", params.function),
        filter("error_group", params.error_group && "One error"),
        searchBox("Error, id or key", params),
        choice("Which jobs", "state", params.state ?? "", {
            "": "All",
            failed: STATES.failed,
            running: STATES.running,
            waiting: STATES.waiting,
            retryable: STATES.retryable,
            scheduled: STATES.scheduled,
        }),
    ],
    render,
};
