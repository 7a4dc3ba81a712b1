// What panels are made of. A tone is "good", "warn", "bad" or "info".

import { h } from "./dom.js";
import { count } from "./format.js";
import { choose, href } from "./route.js";

export const icon = (d) => h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d }));
export const badge = (text, tone) => h("span.badge", { class: tone }, text);
export const swatch = (background) => h("i.swatch", { style: { background } });
export const link = (panel, params, ...text) => h("a", { href: href(panel, params) }, text);
export const empty = (title, ...hint) => h(".empty", h("b", title), h("p", hint));
export const notice = (tone, title, ...text) => h(".notice", { class: tone }, h("b", title), h("span", text));
export const withNote = (text, note) => h(".noted", h("div", text), h("small", note));

/** Cards side by side, as far as there is room. */
export const grid = (...cards) => h(".grid", cards);

export function card(title, content, aside) {
    return h("section.card", title && h("header", h("h2", title), aside), content);
}

/** @param {{label: string, value: string, note?: string, tone?: string, to?: string}[]} figures */
export function tiles(figures) {
    const tile = ({ label, value, note, tone, to }) =>
        h(
            to ? "a.tile" : ".tile",
            { href: to, class: tone },
            h("span", label),
            h("b", value),
            h("small", note),
        );
    return h(".tiles", figures.map(tile));
}

/** @param {Object<string, *>} values by their labels; the empty ones are left out */
export function facts(values) {
    const known = Object.entries(values).filter(([, value]) => value && value !== "–");
    return h(
        "dl.facts",
        known.map(([label, value]) => h("div", { key: label }, h("dt", label), h("dd", value))),
    );
}

/** @param {[share: number, tone: string][]} parts */
export function bar(parts) {
    const width = (share) => `${Math.min(100, 100 * share || 0).toFixed(1)}%`;
    return h(".bar", parts.map(([share, tone]) => h("i", { class: tone, style: { width: width(share) } })));
}

/** How much of something is in use. Without a tone, it turns red when nearly full. */
export function meter(used, total, format = count, tone = used > 0.9 * total ? "bad" : "good") {
    if (!total) return format(used);
    return h(".meter", format(used), h("span.muted", ` / ${format(total)}`), bar([[used / total, tone]]));
}

/**
 * @param {object[]} rows
 * @param {[title: string, cell: (row: object) => *, style?: "number" | "wide"][]} columns
 * @param {*} otherwise what is shown if there are no rows
 */
export function table(rows, columns, otherwise, key = (row) => row.id ?? row.name) {
    if (!rows.length) return otherwise;
    const shown = columns.filter(Boolean);
    const cells = (row) =>
        shown.map(([title, cell, style]) => h("td", { class: style, "data-title": title }, cell(row)));
    return h(
        ".table",
        h(
            "table",
            h(
                "thead",
                h("tr", shown.map(([title, , style]) => h("th", { class: style, scope: "col" }, title))),
            ),
            h("tbody", rows.map((row) => h("tr", { key: key(row) }, cells(row)))),
        ),
    );
}

/** Buttons that set one parameter of the panel. `options` has their titles by their values. */
export function choice(label, param, chosen, options) {
    const button = ([value, title]) =>
        h("button", {
            "aria-pressed": String(value === String(chosen)),
            onclick: () => choose({ [param]: value }),
        }, title);
    return h(".choice", { role: "group", "aria-label": label }, Object.entries(options).map(button));
}

/** Shows that a parameter narrows the panel, and removes it. */
export function filter(param, text) {
    return text &&
        h("button", { title: "Remove this filter", onclick: () => choose({ [param]: "" }) }, `${text} ×`);
}

let typing;

/** Sets the parameter `search`. */
export function searchBox(label, { search = "" }) {
    function oninput({ target }) {
        clearTimeout(typing);
        typing = setTimeout(() => target.isConnected && choose({ search: target.value }), 150);
    }
    return h("input", {
        type: "search",
        placeholder: label,
        "aria-label": label,
        value: search,
        maxlength: 500,
        oninput,
    });
}

/** For lists that the server does not search. */
export const matches = ({ search = "" }, ...texts) =>
    texts.join("\n").toLowerCase().includes(search.toLowerCase());
