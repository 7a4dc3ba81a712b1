// All that the user has chosen is in the URL's fragment, as in #tasks?which=failed, so it can be linked to.

/**
 * `name?key=value`, without the empty values. Views and panels are both addressed like this.
 * @param {string} name
 */
export function query(name, params = {}) {
    const text = String(
        new URLSearchParams(Object.entries(params).filter(([, value]) => (value ?? "") !== "")),
    );
    return text ? `${name}?${text}` : name;
}

export const href = (panel, params) => `#${query(panel, params)}`;

/** @returns {{name: string, params: Object<string, string>}} */
export function route() {
    const [name, text] = location.hash.slice(1).split(/\?(.*)/);
    return { name: name || "overview", params: Object.fromEntries(new URLSearchParams(text)) };
}

/** Changes parameters of the present panel, without a step in the browser's history. */
export function choose(changes) {
    const { name, params } = route();
    // Another choice has other rows, so its listing begins at the top.
    location.replace(href(name, { ...params, before: "", ...changes }));
}
