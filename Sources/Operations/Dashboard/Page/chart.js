// Line charts of the view `history`.

import { canvas, colour, GRID, timeAxis } from "./canvas.js";
import { h } from "./dom.js";
import { bytes, moment, number } from "./format.js";
import { card, choice, swatch } from "./parts.js";
import { query } from "./route.js";

/** @typedef {{name: string, values: (?number)[], colour?: string}} Line */

const [HEIGHT, TOP, BOTTOM] = [140, 8, 118];
const LINES_MAX = 8;
const RANGES = { 60: "1 min", 300: "5 min", 3600: "1 h", 21600: "6 h", 86400: "24 h" };

export const range = (params) => params.range ?? 60;
export const rangeChoice = (params) => choice("Range", "range", range(params), RANGES);

/** The view with the past of these metrics, over the chosen range. */
export const historyOf = (params, ...metrics) =>
    query("history", { metrics: metrics.join(), seconds: range(params) });

/**
 * The lines of a metric. Curves that get the same name are added up, and those without one left out.
 * @param {string | ((labels: object, statistic: string) => ?string)} naming by default, the labels' values
 * @returns {Line[]}
 */
export function lines(
    history,
    metric,
    naming = (labels) => Object.values(labels).sort().join(" ") || "value",
) {
    const sums = new Map();
    for (const curve of history.curves.filter((curve) => curve.metric === metric)) {
        const name = typeof naming === "string" ? naming : naming(curve.labels, curve.statistic);
        if (!name || curve.values.every((value) => value === null)) continue;
        const sum = sums.get(name) ?? [];
        sums.set(
            name,
            curve.values.map((value, at) => value === null ? sum[at] ?? null : value + (sum[at] ?? 0)),
        );
    }
    return [...sums].map(([name, values]) => ({ name, values }));
}

/**
 * A card with the highest of the lines.
 * @param {Line[]} all
 */
export function chart(title, history, all, format = number) {
    const highest = all.toSorted((a, b) => Math.max(...b.values) - Math.max(...a.values)).slice(0, LINES_MAX);
    const shown = all.filter((line) => highest.includes(line)).map((line, at) => ({
        ...line,
        colour: line.colour ?? colour(at),
    }));
    const legend = (at) =>
        shown.map((line) => h("span", swatch(line.colour), line.name, h("b", format(line.values.at(at)))));

    function paint(pen, width) {
        const { left, y } = valueAxis(pen, width, shown.flatMap((line) => line.values), format);
        const last = shown[0].values.length - 1 || 1;
        const time = (at) => history.start_us + at * history.step_us;
        const x = timeAxis(pen, time(0), time(last), left, width - 2, HEIGHT - 7);
        for (const line of shown.toReversed()) trace(pen, line, (at) => x(time(at)), y, shown.length <= 2);
        return (across) => {
            const at = Math.min(last, Math.round((across - left) / (width - 2 - left) * last));
            return at >= 0 && [h("small", moment(time(at))), h(".legend", legend(at))];
        };
    }
    if (!shown.length) return card(title, h(".empty.no-chart", h("p", "No values in this range")));
    const more = all.length > shown.length && h("small", `highest ${shown.length} of ${all.length}`);
    return card(title, h(".body", canvas(title, HEIGHT, paint), h(".legend", legend(-1))), more);
}

function valueAxis(pen, width, values, format) {
    const base = format === bytes ? 2 : 10;
    function roundUp(value) {
        const unit = base ** Math.floor(Math.log(value) / Math.log(base));
        return value > 0 ? unit * [1, 2, 4, 6, 8, 10, 20].find((factor) => factor * unit >= value) : 0;
    }
    const low = 0 - roundUp(-Math.min(...values));
    const high = roundUp(Math.max(...values)) || (low ? 0 : format === bytes ? 1024 : 1);
    const y = (value) => BOTTOM - (value - low) / (high - low) * (BOTTOM - TOP);
    const ticks = [low, (low + high) / 2, high];
    const left = 8 + Math.max(...ticks.map((tick) => pen.measureText(format(tick)).width));
    Object.assign(pen, { textAlign: "right", strokeStyle: GRID });
    for (const tick of ticks) {
        pen.fillText(format(tick), left - 8, y(tick));
        pen.strokeRect(left, y(tick) + 0.5, width, 0);
    }
    return { left, y };
}

function trace(pen, { values, colour }, x, y, isFilled) {
    const [line, area] = [new Path2D(), new Path2D()];
    const isGap = (at) => (values[at] ?? null) === null;
    values.forEach((value, at) => {
        if (isGap(at)) return;
        if (isGap(at - 1)) {
            // A value between two gaps becomes a dot.
            line.moveTo(x(at) - 0.5, y(value));
            area.moveTo(x(at), y(0));
        }
        line.lineTo(x(at), y(value));
        area.lineTo(x(at), y(value));
        if (isGap(at + 1)) area.lineTo(x(at), y(0));
    });
    Object.assign(pen, {
        strokeStyle: colour,
        fillStyle: `${colour}18`,
        lineWidth: 1.6,
        lineJoin: "round",
        lineCap: "round",
    });
    if (isFilled) pen.fill(area);
    pen.stroke(line);
}
