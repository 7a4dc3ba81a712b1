// Panels describe their content with `h`, and `patch` changes the document only where it differs. So focus,
// selection and scroll positions outlast an update. A string always becomes a text node, never markup.

/** @typedef {{tag: string, props: object, children: Content[]} | string} Content */

/**
 * Describes an element, as in `h("a.button", { href }, "Open")`. Besides attributes, the properties may be
 * `key` (its identity among its siblings), `style` (an object), `onEVENT`, and `updated(element)`.
 * @param {string} selector
 * @returns {Content}
 */
export function h(selector, ...children) {
    const [tag, ...classes] = selector.split(".");
    const props = children[0]?.constructor === Object && !children[0].tag ? { ...children.shift() } : {};
    props.class = [...classes, props.class].filter(Boolean).join(" ") || null;
    return { tag: tag || "div", props, children: flatten(children) };
}

// What is left out keeps its place, so that its siblings keep theirs.
function flatten(children) {
    return children.flat(Infinity).map((child) =>
        child?.tag ? child : child === false ? "" : String(child ?? "")
    );
}

/** @param {Element} parent */
export function patch(parent, ...children) {
    const selection = getSelection();
    const pass = {
        focus: document.querySelector(":focus-visible"),
        range: selection.isCollapsed ? null : selection.getRangeAt(0),
        updated: [],
    };
    patchChildren(parent, flatten(children), pass);
    for (const call of pass.updated) call();
}

const isInUse = (node, pass) => node.contains(pass.focus) || pass.range?.intersectsNode(node);

function patchChildren(parent, children, pass) {
    const old = new Map([...parent.childNodes].map((node) => [node.key, node]));
    const nodes = children.map((child, index) => {
        const key = `${child.tag} ${child.props?.key ?? index}`;
        const node = old.get(key) ?? Object.assign(create(child.tag), { key });
        old.delete(key);
        if (child.tag) patchElement(node, child, pass);
        else patchText(node, child, pass);
        return node;
    });
    const kept = new Set(nodes);
    for (const node of [...parent.childNodes].filter((node) => !kept.has(node))) {
        if (node.tagName === "TR" && isInUse(node, pass)) node.toggleAttribute("data-gone", true);
        else node.remove();
    }
    let next = parent.firstChild;
    for (const node of nodes) {
        // A node loses the focus when it is moved, so the others move around it.
        if (node === next || node.parentNode && isInUse(node, pass)) next = node.nextSibling;
        else parent.insertBefore(node, next);
    }
}

function create(tag) {
    if (tag === "svg" || tag === "path") return document.createElementNS("http://www.w3.org/2000/svg", tag);
    return tag ? document.createElement(tag) : document.createTextNode("");
}

function patchText(node, text, pass) {
    if (node.data === text) return;
    if (text.startsWith(node.data)) node.appendData(text.slice(node.length));
    else if (!pass.range?.intersectsNode(node)) node.data = text;
}

function patchElement(element, { tag, props, children }, pass) {
    for (const name in { ...element.props, ...props }) {
        const value = props[name];
        if (name === "updated") pass.updated.push(() => value?.(element));
        else if (name === "key" || value === element.props?.[name]) continue;
        else if (name === "style") Object.assign(element.style, value);
        else if (name.startsWith("on")) element[name] = value;
        else if (name === "value") element.value = element === pass.focus ? element.value : value;
        else if ((value ?? false) === false) element.removeAttribute(name);
        else element.setAttribute(name, value);
    }
    if (tag === "tr") element.removeAttribute("data-gone");
    element.props = props;
    patchChildren(element, children, pass);
}
