// Buttons that change the cluster. Each asks first, because rows move under the pointer.

import { h, patch } from "./dom.js";
import { notice } from "./parts.js";
import { offered, post } from "./server.js";

const dialog = document.body.appendChild(document.createElement("dialog"));
dialog.setAttribute("aria-labelledby", "question");

/**
 * A read-only token gets no button.
 * @param {string} label
 * @param {{action: string, question: string, effect: string, answers: Object<string, object>}} request
 *   `answers` has the action's arguments by the titles of the buttons that send them.
 */
export function actionButton(label, request) {
    return !offered.is_read_only && h("button", { onclick: () => ask(request) }, label);
}

/**
 * Pauses or resumes a function's jobs, a queue or a schedule.
 * @param {"jobs" | "queues" | "schedules"} of
 * @param {string} effect that of a pause
 */
export function pauseButton(of, { name, paused }, effect) {
    const label = paused ? "Resume" : "Pause";
    return actionButton(label, {
        action: "pause",
        question: `${label} ${name}?`,
        effect: paused ? "Its work goes on." : effect,
        answers: { [`${label} it`]: { do: label.toLowerCase(), of, name } },
    });
}

function ask(request, error) {
    const send = (params) =>
        post(request.action, params).then(() => dialog.close(), (error) => ask(request, error));
    const answer = ([title, params]) => h("button.primary", { onclick: () => send(params) }, title);
    patch(
        dialog,
        h("h2", { id: "question" }, request.question),
        h("p.muted", request.effect),
        h("div", { role: "alert" }, error && notice("bad", "That did not work", error.message)),
        h(
            ".tools",
            h("button", { onclick: () => dialog.close() }, "Back"),
            Object.entries(request.answers).map(answer),
        ),
    );
    if (!dialog.open) dialog.showModal();
}
