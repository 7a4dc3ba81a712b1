import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { bytes, count, percent } from "../format.js";
import { badge, card, empty, grid, matches, searchBox, table } from "../parts.js";

const SIZE = "isthmus_cache_bytes";
const HITS = "isthmus_cache_hits_total";
const MISSES = "isthmus_cache_misses_total";
const EVICTIONS = "isthmus_cache_evictions_total";

function health(row) {
    if (row.degraded_shards) return badge(`${count(row.degraded_shards)} degraded`, "bad");
    return row.moving_shards ? badge(`${count(row.moving_shards)} moving`, "warn") : badge("healthy", "good");
}

const COLUMNS = [
    ["Cache", (row) => row.name],
    ["Level", (row) => row.consistency],
    ["Entries", (row) => count(row.entries), "number"],
    ["Size", (row) => `${bytes(row.size_bytes)} of ${bytes(row.max_bytes)}`, "number"],
    ["Hits", (row) => count(row.hits), "number"],
    [
        "Hit rate",
        (row) => percent(row.hits + row.misses ? row.hits / (row.hits + row.misses) : null),
        "number",
    ],
    ["Evicted", (row) => count(row.evictions), "number"],
    ["Replicas", (row) => `${row.fewest_replicas} of ${row.replicas || "all"}`, "number"],
    ["Shards", health],
    ["Lost", (row) => row.lost_shards ? badge(count(row.lost_shards), "bad") : "0", "number"],
];

function render({ list, history }, params) {
    const found = list.caches.filter((row) => matches(params, row.name));
    const curves = (metric) => lines(history, metric, ({ cache }) => matches(params, cache) && cache);
    return [
        card(null, table(found, COLUMNS, empty("No caches", "A cache appears with client.cache(name)."))),
        found.length > 0 && grid([
            chart("Size", history, curves(SIZE), bytes),
            chart("Hits per second", history, curves(HITS)),
            chart("Misses per second", history, curves(MISSES)),
            chart("Evictions per second", history, curves(EVICTIONS)),
        ]),
    ];
}

export default {
    name: "caches",
    title: "Caches",
    icon: "M13 3L5 14h6l-1 7 8-11h-6z",
    order: 85,
    views: (params) => ({ list: "caches", history: historyOf(params, SIZE, HITS, MISSES, EVICTIONS) }),
    tools: (params) => [searchBox("Search caches", params), rangeChoice(params)],
    render,
};
