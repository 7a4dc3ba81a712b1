// What charts and the task stream share. Nothing is animated, and what is out of sight is not painted: the
// browser often runs on the cluster's own cores.

import { h, patch } from "./dom.js";
import { clock } from "./format.js";

// They work on light and on dark. Red is kept for failures.
const PALETTE = ["#14b8a6", "#6d7cf5", "#f2b036", "#38a9ee", "#b07cf0", "#84c341", "#c58f66", "#7c93ad"];
export const RED = "#ef4458";
export const GRID = "#8090a024";
export const colour = (index) => PALETTE[index % PALETTE.length];
/** The first function has the number 1, because 0 stands for all beyond the limit. */
export const functionColour = (number) => colour(number + PALETTE.length - 1);

const tooltip = document.body.appendChild(document.createElement("div"));
Object.assign(tooltip, { className: "tooltip", role: "tooltip", hidden: true });
let pointer = null;

function point(event) {
    pointer = event;
    const content = event?.target.describe?.(event.offsetX, event.offsetY);
    tooltip.hidden = !content;
    if (!content) return;
    patch(tooltip, content);
    const beside = (at, size, room) => `${Math.max(4, at + size + 28 > room ? at - size - 14 : at + 14)}px`;
    tooltip.style.left = beside(event.clientX, tooltip.offsetWidth, innerWidth);
    tooltip.style.top = beside(event.clientY, tooltip.offsetHeight, innerHeight);
}

addEventListener("hashchange", () => point(null));
addEventListener("scroll", () => {
    point(null);
    for (const element of document.querySelectorAll("canvas")) element.postponed?.(element);
});

/**
 * @param {(pen: CanvasRenderingContext2D, width: number) => (x: number, y: number) => *} paint
 *   returns a function that gives the tooltip for a point
 */
export function canvas(label, height, paint, props) {
    function updated(element) {
        const { width, top, bottom } = element.getBoundingClientRect();
        element.postponed = bottom < 0 || top > innerHeight ? updated : null;
        if (element.postponed) return;
        const [across, down] = [width, height].map((size) => Math.round(size * devicePixelRatio));
        if (element.width !== across || element.height !== down) {
            [element.width, element.height] = [across, down];
        }
        const pen = element.getContext("2d");
        pen.reset();
        pen.scale(devicePixelRatio, devicePixelRatio);
        const { color, fontFamily } = getComputedStyle(element);
        Object.assign(pen, { font: `11px ${fontFamily}`, fillStyle: color, textBaseline: "middle" });
        element.describe = paint(pen, width);
        if (pointer?.target === element) point(pointer);
    }
    const events = { onpointermove: point, onpointerleave: () => point(null) };
    return h("canvas", {
        role: "img",
        "aria-label": label,
        style: { height: `${height}px` },
        updated,
        ...events,
        ...props,
    });
}

/** Labels round times between `start` and `end`, and returns the function that places a time. */
export function timeAxis(pen, start, end, left, right, y) {
    const x = (time) => left + (time - start) / (end - start) * (right - left);
    const steps = [1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1800, 3600, 10800, 21600];
    const step = 1e6 * (steps.find((step) => x(start + step * 1e6) - left > (step < 60 ? 68 : 48)) ?? 43200);
    pen.textAlign = "center";
    for (let time = Math.ceil(start / step) * step; x(time) < right - 24; time += step) {
        if (x(time) > 24) pen.fillText(clock(time).slice(0, step < 60e6 ? 8 : 5), x(time), y);
    }
    return x;
}
