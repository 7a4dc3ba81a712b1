import { chart, historyOf, lines, rangeChoice } from "../chart.js";
import { count, duration } from "../format.js";
import { badge, card, empty, grid, matches, searchBox, table, tiles, withNote } from "../parts.js";

const [MEMBERS, PROBES] = ["isthmus_members", "isthmus_gossip_probes_total"];
const DROPPED = "isthmus_gossip_dropped_total";
const ROWS_MAX = 200;
const TONES = { alive: "good", suspected: "warn", dead: "bad" };
const ORDER = ["suspected", "dead", "alive", "left"];
const COLUMNS = [
    ["Member", (row) => withNote(row.name, row.gossip)],
    ["Role", (row) => row.role === "leader" ? badge(row.role, "info") : row.role],
    ["State", (row) => withNote(badge(row.state, TONES[row.state]), row.withheld && "gets no new tasks")],
    ["For", (row) => duration(row.state_us), "number"],
    ["Version", (row) => row.version],
    ["Offer", (row) => (row.offer || row.addresses.join()).replaceAll(",", ", "), "wide"],
];

function render({ list: { members }, history }, params) {
    if (!members.length) {
        return card(null, empty("No gossip", "A scheduler gossips if it has --listen and a gossip key."));
    }
    function tile(label) {
        const state = label.toLowerCase();
        const amount = members.filter((row) => row.state === state).length;
        return { label, value: count(amount), tone: amount ? TONES[state] : undefined };
    }
    const found = members.filter((row) =>
        matches(params, row.name, row.role, row.state, row.gossip, row.offer)
    )
        .sort((one, other) => ORDER.indexOf(one.state) - ORDER.indexOf(other.state));
    return [
        tiles(["Alive", "Suspected", "Dead", "Left"].map(tile)),
        card(
            found.length > ROWS_MAX && `The first ${ROWS_MAX} of ${count(found.length)}`,
            table(found.slice(0, ROWS_MAX), COLUMNS, empty("No member matches")),
        ),
        grid(
            chart("Members", history, lines(history, MEMBERS)),
            chart("Probes per second", history, lines(history, PROBES)),
            chart("Dropped packets per second", history, lines(history, DROPPED)),
        ),
    ];
}

export default {
    name: "members",
    title: "Members",
    icon: "M10 3h4v4h-4zM3 16h4v4H3zM17 16h4v4h-4zM11 7l-5 9M13 7l5 9M7 18h10",
    order: 57,
    views: (params) => ({ list: "members", history: historyOf(params, MEMBERS, PROBES, DROPPED) }),
    tools: (params) => [searchBox("Search members", params), rangeChoice(params)],
    render,
};
