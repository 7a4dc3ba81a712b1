// Talks to the scheduler. The token travels in a header: a cookie would also go to other ports of the host.
// It is not `Authorization`, in which the browser sends the password of a proxy.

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

// Without the name and password that a link may have for a proxy: `fetch` refuses such addresses.
const HOME = location.origin + location.pathname;
// Behind a proxy, several clusters may share an origin.
const TOKEN = `token${location.pathname.slice(0, -1)}`;

let token = new URLSearchParams(location.search).get("token") ?? stored(TOKEN);
// A link that is copied from the address bar must not give the token away.
history.replaceState(null, "", location.pathname + location.hash);

export const hasToken = () => token !== "";

/** @param {string} text */
export function useToken(text) {
    token = stored(TOKEN, text);
}

async function request(path, options) {
    // A header consists of bytes.
    const bytes = String.fromCharCode(...new TextEncoder().encode(token));
    const headers = { ...options?.headers, "X-Isthmus-Authorization": `Bearer ${bytes}` };
    const response = await fetch(new URL(path, HOME), { ...options, headers });
    if (response.ok) return response;
    const { error } = await response.json().catch(() => ({ error: response.statusText }));
    const needsToken = response.headers.get("WWW-Authenticate") === "Bearer";
    throw Object.assign(new Error(error), { status: response.status, needsToken });
}

export async function signIn() {
    Object.assign(offered, await (await request("api")).json());
    stored(TOKEN, token);
}

export async function get(view, params) {
    return (await request(query(`api/${view}`, params))).json();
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
            const began = performance.now();
            for await (const answers of events(views, signal)) if (!signal.aborted) onAnswers(answers);
            // The server ends each stream after a while, to learn whether the page is still there.
            if (performance.now() - began > RETRY_MS) continue;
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
            // Without it, jupyter-server-proxy waits for the end of the answer.
            headers: { Accept: "text/event-stream" },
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
