// Paints the view `stream`: a lane for each slot, and a bar for each attempt or run of short attempts.

import { canvas, functionColour, GRID, RED, timeAxis } from "./canvas.js";
import { h } from "./dom.js";
import { count, duration, moment, percent, plural } from "./format.js";
import { empty, link, swatch } from "./parts.js";
import { href } from "./route.js";

const [AXIS, LANE_MAX, DRAG_MIN, LEGEND_MAX] = [20, 30, 8, 16];

/** Places the workers so that they fill `room` pixels at most. */
function layOut(workers, room) {
    const lanes = (worker) => Math.max(1, worker.lanes.length, Math.min(worker.slots, 64));
    const gap = Math.min(10, room / workers.length / 5);
    const total = workers.reduce((sum, worker) => sum + lanes(worker), 0);
    const exact = Math.min(LANE_MAX, (room - gap * workers.length) / total);
    const pitch = exact > 4 ? Math.floor(exact) : exact;
    let height = 0;
    const rows = workers.map((worker) => {
        const row = { worker, top: height, size: lanes(worker) * pitch };
        height += row.size + gap;
        return row;
    });
    return { rows, pitch, height };
}

function paintNames(pen, rows, room) {
    pen.textAlign = "left";
    for (const { worker, top, size } of rows.filter((row) => row.size >= 9)) {
        // The names of workers differ at their ends.
        let name = worker.name.slice(-40);
        while (name.length > 2 && pen.measureText(name).width > room) name = `…${name.slice(2)}`;
        pen.fillText(name, 0, top + size / 2);
    }
}

const isRunning = (lane, at) => at >= lane.task.length - lane.running;

function paintLane(pen, lane, extent, top, height) {
    lane.task.forEach((_, at) => {
        const [from, to] = extent(lane, at).map(Math.round);
        const width = Math.max(1, to - from - (to - from > 3 && lane.count[at] === 1 ? 1 : 0));
        const busy = Math.min(1, lane.busy_us[at] / lane.length_us[at] || 1);
        pen.globalAlpha = isRunning(lane, at) ? 0.5 : 0.55 + 0.45 * busy;
        pen.fillStyle = functionColour(lane.function[at]);
        pen.fillRect(from, top, width, height);
    });
    // Failures come last, so that no neighbour covers one.
    Object.assign(pen, { globalAlpha: 1, fillStyle: RED });
    lane.failed.forEach((failed, at) => {
        if (!failed) return;
        const [from, to] = extent(lane, at).map(Math.round);
        pen.fillRect(from, top, Math.max(2, to - from - 1), height * Math.max(0.4, failed / lane.count[at]));
    });
}

function describe(stream, { worker, lane, at }) {
    if (at === undefined) return h("b", worker.name);
    const [tasks, failed, length] = [lane.count[at], lane.failed[at], lane.length_us[at]];
    const summary = tasks > 1
        ? `${plural(tasks, "task")} in ${duration(length)}, ${
            percent(lane.busy_us[at] / length || 0)
        } busy, ` +
            `${count(failed)} failed`
        : `${isRunning(lane, at) ? "running for" : failed ? "failed after" : "ran for"} ${duration(length)}`;
    return [
        h("b", swatch(functionColour(lane.function[at])), stream.functions[lane.function[at]]),
        h("div", summary),
        h("small", `${worker.name} · ${moment(stream.start_us + lane.start_us[at])}`),
    ];
}

/** A click opens a task or a worker, and a drag zooms in. */
function gestures(element, find, timeAt, worker) {
    const band = element.nextSibling;
    element.onpointerdown = ({ button, offsetX, offsetY, pointerId }) => {
        if (button !== 0) return;
        // The bars may have moved on when the button is released.
        const hit = find(offsetX, offsetY);
        const span = (event) => [Math.min(offsetX, event.offsetX), Math.max(offsetX, event.offsetX)];
        element.setPointerCapture(pointerId);
        element.onmousemove = (event) => {
            const [from, to] = span(event);
            Object.assign(band.style, { left: `${from}px`, width: `${to - from}px` });
        };
        element.onpointerup = element.onpointercancel = (event) => {
            element.onmousemove = element.onpointerup = element.onpointercancel = null;
            band.style.width = 0;
            if (event.type === "pointercancel") return;
            const [from, to] = span(event);
            if (to - from >= DRAG_MIN) {
                const range = Math.max(1, Math.ceil((timeAt(to) - timeAt(from)) / 1e6));
                location.hash = href("stream", { range, end: Math.round(timeAt(to)), worker });
            } else if (hit) {
                location.hash = hit.lane
                    ? href("task", { id: hit.lane.task[hit.at] })
                    : href("stream", { worker: hit.worker.id });
            }
        };
    };
}

/** The bar nearest to `x`, if it is within a few pixels: most are too thin to hit exactly. */
function nearest(lane, extent, x) {
    let [best, least] = [undefined, 5];
    lane?.task.forEach((_, at) => {
        const [from, to] = extent(lane, at);
        const distance = Math.max(from - x, x - to, 0) - (lane.failed[at] ? 2 : 0);
        if (distance < least) [best, least] = [at, distance];
    });
    return best;
}

function legend({ workers, functions }) {
    const seen = new Set(workers.flatMap((worker) => worker.lanes.flatMap((lane) => lane.function)));
    if (!seen.size) return "No task ran in this range.";
    const entry = (at) =>
        link(
            "tasks",
            { which: "slowest", function: functions[at] },
            swatch(functionColour(at)),
            functions[at],
        );
    return [
        [...seen].sort((a, b) => a - b).slice(-LEGEND_MAX).map(entry),
        link("tasks", { which: "failed" }, swatch(RED), "failed"),
    ];
}

/**
 * @param {number} room the greatest height
 * @param {string} [worker] the id to which the stream is narrowed
 */
export function timeline(stream, room, worker) {
    if (!stream.workers.length) {
        return empty("No workers", "Start one with ", h("code", "isthmus worker"), ".");
    }
    const { rows, pitch, height } = layOut(stream.workers, room);
    const { start_us: start, end_us: end } = stream;

    function paint(pen, width) {
        const widest = Math.max(...rows.map((row) => pen.measureText(row.worker.name).width));
        const left = Math.round(Math.min(widest, width / 5, 150)) + 14;
        paintNames(pen, rows, left - 10);
        const x = timeAxis(pen, start, end, left, width, height + AXIS / 3);
        const extent = (lane, at) =>
            [0, lane.length_us[at]].map((us) => Math.max(left, x(start + lane.start_us[at] + us)));
        const space = pitch > 10 ? 2 : pitch > 4 ? 1 : 0;
        for (const { worker, top, size } of rows) {
            pen.fillStyle = GRID;
            pen.fillRect(left, top, width, size - space);
            worker.lanes.forEach((lane, at) => paintLane(pen, lane, extent, top + at * pitch, pitch - space));
        }
        function find(across, down) {
            const row = rows.find(({ top, size }) => down >= top && down < top + size);
            if (!row || across < left) return row;
            const lane = row.worker.lanes[Math.floor((down - row.top) / pitch)];
            const at = nearest(lane, extent, across);
            return at !== undefined && { worker: row.worker, lane, at };
        }
        const timeAt = (across) =>
            start + Math.min(1, Math.max(0, (across - left) / (width - left))) * (end - start);
        gestures(pen.canvas, find, timeAt, worker);
        return (across, down) => {
            const hit = find(across, down);
            pen.canvas.style.cursor = hit ? "pointer" : "crosshair";
            return hit && describe(stream, hit);
        };
    }
    return h(
        ".body",
        h(".timeline", canvas("Task stream", height + AXIS, paint), h(".band")),
        h(".legend", legend(stream)),
    );
}
