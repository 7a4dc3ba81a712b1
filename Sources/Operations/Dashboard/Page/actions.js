// Buttons that change the cluster. Each asks first, because rows move under the pointer.

import { h, patch } from "./dom.js";
import { notice } from "./parts.js";
import { offered, post } from "./server.js";

const dialog = document.body.appendChild(document.createElement("dialog"));
dialog.setAttribute("aria-labelledby", "question");

/**
 * @typedef {object} Request
 * @property {string} question
 * @property {string} [effect]
 * @property {*} [details] what stands between the effect and the buttons
 * @property {string} [action]
 * @property {Object<string, object>} [answers] the action's arguments, by the titles of their buttons
 * @property {(reply: object, params: object) => ?Request} [sequel] what to show when the action is done
 */

/** A question that arrives late must not replace a newer one, or open a dialog that was closed. */
let shown;

/**
 * A read-only token gets no button.
 * @param {string} label
 * @param {Request | () => Promise<Request>} request a function if the question needs an answer of the server
 */
export function actionButton(label, request) {
    function onclick() {
        if (typeof request !== "function") return ask(request);
        const waiting = { question: `${label}…` };
        ask(waiting);
        follow(waiting, request());
    }
    return !offered.is_read_only && h("button", { onclick }, label);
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

/** Shows the request that follows, or the error. Without either, it closes the dialog. */
function follow(request, next) {
    const isShown = () => dialog.open && shown === request;
    next.then(
        (sequel) => isShown() && (sequel ? ask(sequel) : dialog.close()),
        (error) => (isShown() || request.action && !dialog.open) && ask(request, { error }),
    );
}

function ask(request, { error, isBusy } = {}) {
    shown = request;
    function send(params) {
        ask(request, { isBusy: true });
        follow(request, post(request.action, params).then((reply) => request.sequel?.(reply, params)));
    }
    const answer = ([title, params]) =>
        h("button.primary", { disabled: isBusy && "", onclick: () => send(params) }, title);
    patch(
        dialog,
        h("h2", { id: "question" }, request.question),
        h("p.muted", request.effect),
        h(".notices", request.details),
        h("div", { role: "alert" }, error && notice("bad", "That did not work", error.message)),
        h(
            ".tools",
            h("button", { onclick: () => dialog.close() }, "Back"),
            Object.entries(request.answers ?? {}).map(answer),
        ),
    );
    if (!dialog.open) dialog.showModal();
}
