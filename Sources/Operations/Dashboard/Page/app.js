// Keeps the page subscribed to the views of the chosen panel, and draws it when they change.

import { patch } from "./dom.js";
import { frame, signInForm } from "./frame.js";
import { card, empty } from "./parts.js";
import { route } from "./route.js";
import { beforeRetry, offered, signIn, subscribe, useToken } from "./server.js";

/**
 * What each file in panels/ exports by default. panels/backends.js is a small example.
 * @typedef {object} Panel
 * @property {string} name its address, and the view without which it is not shown
 * @property {string} title
 * @property {string} [icon] an SVG path in a square of 24
 * @property {number} [order] its place in the menu
 * @property {string} [parent] for a panel that is not in the menu: the entry to which it belongs
 * @property {(params: object) => Object<string, string>} views what it subscribes to, by keys of its choice
 * @property {string[]} [optional] the keys of the views that it does not wait for
 * @property {(data: object, params: object) => *} render gets the answers by these keys, and `overview`
 * @property {(params: object, data: object) => *} [tools] what stands beside the title
 */

const root = document.body.appendChild(document.createElement("div"));
const state = { panels: [], panel: null, params: {}, data: {}, problems: {}, isLoaded: false, failure: null };
let subscription = new AbortController();

async function start() {
    try {
        await signIn();
        const modules = await Promise.all(offered.panels.map((path) => import(`.${path}`)));
        state.panels = modules.map((module) => module.default)
            .filter((panel) => offered.views.includes(panel.name))
            .sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
        state.failure = null;
        follow();
    } catch (error) {
        fail(error);
        if (!error.needsToken) beforeRetry().then(start);
    }
}

function follow() {
    subscription.abort();
    // A hidden page costs the cluster nothing, and leaves the browser's few connections to other tabs.
    if (document.hidden || !state.panels.length) return;
    const { name, params } = route();
    const panel = state.panels.find((panel) => panel.name === name) ??
        state.panels.find((panel) => !panel.parent);
    const hasMoved = state.panel && (panel !== state.panel || params.id !== state.params.id);
    if (hasMoved) {
        Object.assign(state, { data: { overview: state.data.overview }, isLoaded: false });
        getSelection().removeAllRanges();
        scrollTo(0, 0);
    }
    Object.assign(state, { panel, params, problems: {} });
    subscription = new AbortController();
    const views = { overview: "overview", ...panel.views(params) };
    subscribe(views, subscription.signal, (answers) => receive(answers, Object.keys(views)), fail);
    draw();
    if (hasMoved && !document.activeElement.closest("nav")) root.querySelector("h1").focus();
}

function receive(answers, keys) {
    // The panel is of use without its optional views, and its other views report the same errors.
    const needed = keys.filter((key) => !state.panel.optional?.includes(key));
    // After an error, the last answer stays: the output of a task is still wanted when it is forgotten.
    for (const [key, answer] of Object.entries(answers)) {
        if (needed.includes(key)) state.problems[key] = answer.error;
        if (!answer.error) state.data[key] = answer;
    }
    Object.assign(state, { failure: null, isLoaded: needed.every((key) => state.data[key]) });
    draw();
}

function fail(error) {
    state.failure = error;
    if (!error.needsToken) return draw();
    subscription.abort();
    state.panels = [];
    patch(
        root,
        signInForm((token) => {
            useToken(token);
            start();
        }),
    );
}

function content() {
    try {
        return state.isLoaded && state.panel.render(state.data, state.params);
    } catch (error) {
        reportError(error);
        return card(null, empty("This panel cannot be shown", `Reload the page. ${error}`));
    }
}

function draw() {
    const title = [state.panel?.title, state.data.overview?.name, "Isthmus"].filter(Boolean).join(" · ");
    if (document.title !== title) document.title = title;
    patch(root, frame(state, content()));
}

addEventListener("hashchange", follow);
document.addEventListener("visibilitychange", follow);
addEventListener("resize", () => state.panels.length && draw());
addEventListener("keydown", (event) => {
    const search = root.querySelector("input[type=search]");
    if (event.key !== "/" || !search || event.target === search) return;
    event.preventDefault();
    search.focus();
});
start();
