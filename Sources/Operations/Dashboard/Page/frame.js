// What surrounds every panel: the menu, the title, and notices about the scheduler and the connection.

import { h } from "./dom.js";
import { duration } from "./format.js";
import { badge, icon, notice } from "./parts.js";
import { href } from "./route.js";
import { hasToken, offered, stored, useToken } from "./server.js";

const page = document.documentElement;
page.style.colorScheme = stored("theme");

function switchTheme() {
    const [usual, other] = matchMedia("(prefers-color-scheme: dark)").matches
        ? ["dark", "light"]
        : ["light", "dark"];
    page.style.colorScheme = stored("theme", (page.style.colorScheme || usual) === usual ? other : "");
}

function signOut() {
    useToken("");
    location.reload();
}

const logo = h("img", { src: "logo.svg", alt: "", width: 32, height: 32 });
const iconButton = (label, onclick, path) =>
    h("button.plain", { title: label, "aria-label": label, onclick }, icon(path));

function menu({ panels, panel: current, data: { overview } }) {
    const entry = ({ name, title, icon: path }) =>
        h(
            "a",
            { href: href(name), "aria-current": [current.name, current.parent].includes(name) && "page" },
            icon(path),
            title,
            name === "alerts" && overview?.alerts.length > 0 && badge(overview.alerts.length, "bad"),
        );
    return h(
        "aside",
        h(".brand", logo, h("div", h("b", "Isthmus"), h("small", overview?.name))),
        h("nav", { "aria-label": "Panels" }, panels.filter((panel) => !panel.parent).map(entry)),
        h(
            "footer",
            h(
                "small",
                overview && [h("div", `Version ${overview.version}`), `up ${duration(overview.uptime_us)}`],
            ),
            iconButton("Switch theme", switchTheme, "M20 14.5A8.5 8.5 0 1 1 9.5 4 7 7 0 0 0 20 14.5z"),
            iconButton("Sign out", signOut, "M10 4H5v16h5M15 8l4 4-4 4M19 12H9"),
        ),
    );
}

function notices({ failure, problems, data: { overview, history } }) {
    if (failure) {
        const why = failure.status ? failure.message : "What you see is out of date";
        return notice("bad", "The connection is lost", `${why}. Trying again…`);
    }
    return [
        overview?.is_leader === false &&
        notice("info", "This scheduler is a standby", "Tasks and workers are on the leader's dashboard."),
        overview?.is_stopping && notice("warn", "The scheduler is stopping", "It takes no new tasks."),
        overview?.state_trouble && notice("bad", "The state store does not work", overview.state_trouble),
        history?.incomplete.length > 0 && notice(
            "warn",
            "Some charts lack series, so their sums and their highest lines may be wrong",
            `The history has no room for all series of ${history.incomplete.join(", ")}. ` +
                "Alerts and /metrics do not depend on the history.",
        ),
        [...new Set(Object.values(problems))].map((problem) =>
            problem && notice("warn", "Not available", problem)
        ),
    ];
}

export function frame(state, content) {
    const { panel, params, data, failure } = state;
    return h(
        ".frame",
        { key: "frame" },
        h("button.skip", { onclick: () => document.querySelector("h1").focus() }, "Skip to content"),
        menu(state),
        h(
            "main",
            { key: panel?.name },
            h(
                "header",
                h("h1", { tabindex: -1 }, panel?.title),
                failure
                    ? badge("offline", "bad")
                    : params.end
                    ? badge("paused", "warn")
                    : badge("live", "good"),
                offered.is_read_only && badge("read-only"),
                h(".tools", panel?.tools?.(params, data)),
            ),
            h(".notices", { role: "status" }, notices(state)),
            h(".panel", { class: failure && "stale" }, content),
        ),
    );
}

/** @param {(token: string) => void} onToken */
export function signInForm(onToken) {
    function onsubmit(event) {
        event.preventDefault();
        onToken(event.target.elements.token.value.trim());
    }
    return h(
        "form.card.sign-in",
        { onsubmit },
        logo,
        h("h1", "Sign in to Isthmus"),
        h("p.muted", "Open the link that the scheduler printed when it started, or enter one of its tokens."),
        hasToken() && notice("warn", "The token is not valid", "Generated tokens change with each start."),
        h("input", {
            name: "token",
            type: "password",
            placeholder: "Token",
            "aria-label": "Token",
            required: true,
        }),
        h("button.primary", "Sign in"),
    );
}
