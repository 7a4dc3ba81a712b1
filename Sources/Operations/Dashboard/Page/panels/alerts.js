import { actionButton } from "../actions.js";
import { h } from "../dom.js";
import { moment } from "../format.js";
import { badge, card, empty, table, withNote } from "../parts.js";

export const SEVERITY_TONES = { critical: "bad", warning: "warn", info: "info" };
const TONES = { firing: "bad", invalid: "bad", pending: "warn", ok: "good", resolved: "good" };

function silenceButton({ name, silenced_until_us: isSilenced }) {
    const lasting = (time) => ({ rule: name, for: time });
    return actionButton(isSilenced ? "Unsilence" : "Silence", {
        action: "silence",
        question: isSilenced ? `End the silence of ${name}?` : `Silence ${name}?`,
        effect: "A silenced rule is still judged, but sends no messages.",
        answers: isSilenced
            ? { "End silence": lasting("0s") }
            : { "15 minutes": lasting("15m"), "1 hour": lasting("1h"), "1 day": lasting("24h") },
    });
}

function state({ state, silenced_until_us: until }) {
    return withNote(
        badge(state.replace("_", " "), TONES[state]),
        until > 0 && `silenced until ${moment(until)}`,
    );
}

const rules = (explanation) => [
    ["Rule", (rule) => withNote(rule.name, rule.severity)],
    ["State", state],
    explanation,
    ["", silenceButton, "number"],
];
const FIRING = rules([
    "Why, and what to do",
    (rule) => [h("p", rule.why), h("p.muted", rule.advice)],
    "wide",
]);
const QUIET = rules(["Condition", (rule) => h("code.muted", rule.condition), "wide"]);
const MESSAGES = [
    ["Rule", (message) => withNote(message.rule, moment(message.at_us))],
    ["State", (message) => badge(message.status, TONES[message.status])],
    ["Message", (message) => message.text, "wide"],
];

export default {
    name: "alerts",
    title: "Alerts",
    icon: "M6 10a6 6 0 0 1 12 0v4l2 3H4l2-3zM10 21h4",
    order: 100,
    views: () => ({ alerts: "alerts" }),
    render: ({ alerts: { rules, messages } }) => [
        card(
            "Firing",
            table(rules.filter((rule) => rule.why), FIRING, empty("All is quiet", "No rule fires.")),
        ),
        card("Other rules", table(rules.filter((rule) => !rule.why), QUIET, empty("No other rules"))),
        messages.length > 0 &&
        card("Messages", table(messages, MESSAGES, null, (row) => row.at_us + row.rule)),
    ],
};
