// The legend. Each level has its own colour scale, so it changes with the zoom.

atlas.Legend = class {
    /** Categories with names up to this length stand in two columns. */
    static shortName = 12;

    constructor(card) {
        this.card = card;
    }

    async show(level) {
        if (level === this.level) return;
        this.level = level;
        const legends = await atlas.load(`legends/${level}`);
        if (level !== this.level) return;
        const { element } = atlas;
        this.card.hidden = !legends.length;
        this.card.replaceChildren(
            ...legends.map((legend) =>
                element(
                    "section",
                    element("h2", legend.title),
                    ...(legend.ramp
                        ? this.ramp(legend)
                        : legend.discs
                        ? this.discs(legend)
                        : this.list(legend)),
                )
            ),
        );
        // A tick is left out if it would run into the one before it, or into the last.
        for (const ticks of this.card.querySelectorAll(".ticks")) {
            const last = ticks.lastChild.getBoundingClientRect().left;
            let end = -Infinity;
            for (const tick of [...ticks.children].slice(0, -1)) {
                const { left, right } = tick.getBoundingClientRect();
                if (left < end + 6 || right > last - 6) tick.remove();
                else end = right;
            }
        }
    }

    ramp(legend) {
        const ramp = atlas.element(".ramp");
        ramp.style.background = `linear-gradient(to right, ${legend.ramp.join()})`;
        const ticks = legend.ticks.map(([place, text]) => {
            const tick = atlas.element("span", text);
            Object.assign(tick.style, { left: `${100 * place}%`, translate: `${-100 * place}%` });
            return tick;
        });
        return [ramp, atlas.element(".ticks", ...ticks)];
    }

    /** Between two levels, tiles are scaled by `--magnified`, and so are these. */
    discs(legend) {
        const items = legend.discs.map(([radius, text]) => {
            const disc = atlas.element("span.swatch");
            disc.style.width = disc.style.height = `calc(${2 * radius}px * var(--magnified))`;
            return atlas.element("", disc, text);
        });
        return [atlas.element(".discs", ...items)];
    }

    list(legend) {
        const items = legend.entries.map(([name, colour]) => {
            const swatch = atlas.element("span.swatch");
            swatch.style.background = colour;
            return Object.assign(atlas.element("li", swatch, name), { title: name });
        });
        if (legend.more) items.push(atlas.element("li.muted", `${legend.more.toLocaleString("en")} more`));
        const isShort = legend.entries.every(([name]) => name.length <= atlas.Legend.shortName);
        return [atlas.element(isShort ? "ul.short" : "ul", ...items)];
    }
};
