// Talks to the scheduler. The token travels in a header: a cookie would also go to other ports of the host.

import { query } from "./route.js";

const SILENCE_MAX_MS = 10_000;
const RETRY_MS = 2_000;

/** What /api has answered. */
export const offered = { views: [], actions: [], panels: [], is_read_only: true };

/** Reads a setting that outlasts the page, after changing it if a value is given. */
export function stored(name, value) {
    try {
        if (value !== undefined) localStorage.setItem(`isthmus-${name}`, value);
        return localStorage.getItem(`isthmus-${name}`) ?? "";
    } catch {
        return value ?? ""; // The browser forbids storage.
    }
}

let token = new URLSearchParams(location.search).get("token") ?? stored("token");
// A link that is copied from the address bar must not give the token away.
history.replaceState(null, "", location.pathname + location.hash);

export const hasToken = () => token !== "";

/** @param {string} text */
export function useToken(text) {
    token = stored("token", text);
}

async function request(path, options) {
    // A header consists of bytes.
    const bytes = String.fromCharCode(...new TextEncoder().encode(token));
    const response = await fetch(path, { ...options, headers: { Authorization: `Bearer ${bytes}` } });
    if (response.ok) return response;
    const { error } = await response.json().catch(() => ({ error: response.statusText }));
    throw Object.assign(new Error(error), { status: response.status });
}

export async function signIn() {
    Object.assign(offered, await (await request("api")).json());
    stored("token", token);
}

export async function post(action, params) {
    return (await request(query(`api/${action}`, params), { method: "POST" })).json();
}

export const beforeRetry = () => new Promise((resolve) => setTimeout(resolve, RETRY_MS));

/**
 * Reports the answers that change, and connects again after each failure, until `signal` ends it.
 * @param {Object<string, string>} views
 * @param {AbortSignal} signal
 */
export async function subscribe(views, signal, onAnswers, onFailure) {
    while (!signal.aborted) {
        try {
            for await (const answers of events(views, signal)) if (!signal.aborted) onAnswers(answers);
        } catch (error) {
            if (!signal.aborted) onFailure(error);
        }
        await beforeRetry();
    }
}

// EventSource can neither send a header, nor tell why it failed, nor notice a silent server.
async function* events(views, signal) {
    const end = new AbortController();
    const watch = () => setTimeout(() => end.abort(), SILENCE_MAX_MS);
    let timer = watch();
    try {
        const response = await request(query("events", views), {
            signal: AbortSignal.any([signal, end.signal]),
        });
        const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
        for (let rest = "", part; !(part = await reader.read()).done;) {
            clearTimeout(timer);
            timer = watch();
            const complete = (rest + part.value).split("\n\n");
            rest = complete.pop();
            for (const event of complete) yield JSON.parse(event.slice("data:".length));
        }
    } finally {
        clearTimeout(timer);
        end.abort();
    }
}
