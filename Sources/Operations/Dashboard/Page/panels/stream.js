import { range } from "../chart.js";
import { h } from "../dom.js";
import { moment } from "../format.js";
import { card, choice, filter } from "../parts.js";
import { choose, query } from "../route.js";
import { timeline } from "../timeline.js";

const RANGES = { 1: "1 s", 10: "10 s", 60: "1 min", 300: "5 min", 3600: "1 h", 86400: "24 h" };

function tools(params, { stream, overview }) {
    if (!stream) return null;
    function move(direction) {
        const end = stream.end_us + direction * range(params) * 0.5e6;
        choose({ end: end < overview.now_us ? end : "" });
    }
    return [
        filter("worker", params.worker && (stream.workers[0]?.name ?? params.worker)),
        h("button", { "aria-label": "Earlier", onclick: () => move(-1) }, "←"),
        h(
            "button",
            { onclick: () => choose({ end: params.end ? "" : stream.end_us }) },
            params.end ? "Resume" : "Pause",
        ),
        h("button", { "aria-label": "Later", onclick: () => move(1) }, "→"),
        choice("Range", "range", range(params), RANGES),
    ];
}

export default {
    name: "stream",
    title: "Task stream",
    icon: "M3 6h7M14 6h7M3 12h3M10 12h8M3 18h11M18 18h3",
    order: 20,
    views: (params) => ({
        stream: query("stream", { seconds: range(params), end_us: params.end, worker: params.worker }),
    }),
    tools,
    render: ({ stream }, { worker }) =>
        card(
            `${moment(stream.start_us)} to ${moment(stream.end_us)}`,
            timeline(stream, Math.max(300, innerHeight - 230), worker),
            h("small", "Click a bar for its task. Drag to zoom in."),
        ),
};
