// Single points: their ids where there is room, and the row of the one that is clicked or searched.

atlas.Marks = class {
    /** Ids appear when the tiles in the view have at most so many points on average. */
    static perTileMax = 80;
    /** So many of a graph's largest nodes, for each tile of the view, have labels even among other points. */
    static largestPerTile = 2;
    /** Milliseconds in which the second half of a double click usually comes, and in which it may. */
    static doubleClick = { usual: 250, longest: 600 };
    /** The marks of so many tiles are kept, which is several screens. */
    static keptMax = 512;
    /** Longer ids lose their middle in a label, because paths differ at the end. A click shows all. */
    static labelLengthMax = 40;

    constructor(scene, map, onProblem) {
        Object.assign(this, { scene, map, onProblem, kept: new Map(), shown: [], turn: 0, clicks: 0 });
        this.discs = [];
        this.pane = map.createPane("labels");
        this.ruler = document.createElement("canvas").getContext("2d");
        this.ruler.font = getComputedStyle(this.pane).font;
        this.ring = L.circleMarker([0, 0], { radius: 9, className: "ring", interactive: false });
        map.on("zoomstart", () => this.clear());
        map.on("click", (event) => this.select(event).catch(onProblem));
        map.on("dblclick", () => {
            this.clicks++;
            map.closePopup();
        });
        map.on("popupclose", () => this.ring.remove());
    }

    clear() {
        this.turn++;
        this.shown = [];
        this.discs = [];
        this.pane.replaceChildren();
    }

    /** Resolves to the marks of a tile, or to null if it has too many. */
    of(name) {
        if (this.scene.tiles && !this.scene.marks.has(name)) {
            return Promise.resolve(this.scene.crowded.has(name) ? null : []);
        }
        return this.load(name);
    }

    load(name) {
        if (!this.kept.has(name)) {
            if (this.kept.size >= atlas.Marks.keptMax) this.kept.delete(this.kept.keys().next().value);
            const loading = atlas.load(`marks/${name}`);
            loading.catch(() => this.kept.delete(name));
            this.kept.set(name, loading);
        }
        return this.kept.get(name);
    }

    /** Resolves to the marks of these tiles. Of a `crowded` one, only the largest nodes are known. */
    async known(names) {
        let crowded = 0;
        const tiles = await Promise.all(names.map(async (name) => {
            const all = await this.of(name);
            if (!all) crowded++;
            return all ?? (this.scene.hasRanks ? this.load(`largest/${name}`) : []);
        }));
        return { marks: tiles.flat(), crowded };
    }

    /** In pixels; 0 for a point without a size. */
    radius(mark) {
        const { scene, map } = this;
        return (mark.size ?? 0) * scene.radii[atlas.level(scene, map)] * atlas.magnified(scene, map);
    }

    /** Shows the ids in the view. */
    async update() {
        if (!this.scene.hasIds) return;
        const turn = ++this.turn, { scene, map } = this;
        const known = await this.known(atlas.tilesInView(scene, map));
        if (turn !== this.turn) return;
        this.clear();
        const view = map.getBounds();
        const marks = known.marks
            .filter((mark) => mark.id !== null && view.contains(atlas.position(scene, ...mark.at)))
            .sort((a, b) => b.weight - a.weight);
        this.discs = marks.filter((mark) => mark.size);
        const room = map.getSize().x * map.getSize().y / scene.tile ** 2;
        const largest = scene.hasRanks ? Math.ceil(room * atlas.Marks.largestPerTile) : 0;
        const isSparse = marks.length + known.crowded * scene.marksMax <= room * atlas.Marks.perTileMax;
        this.label(isSparse ? marks : marks.slice(0, largest), largest);
    }

    /** An id stands where it hides no earlier id and no point. The first `largest` may hide later points. */
    label(marks, largest) {
        const { labelLengthMax } = atlas.Marks, { map } = this;
        const [view, ...taken] = [map.getContainer(), ...document.querySelectorAll(".card")].map(
            (element) => {
                const { left, top, right, bottom } = element.getBoundingClientRect();
                return L.bounds(
                    [[left, top], [right, bottom]].map((at) => map.containerPointToLayerPoint(at)),
                );
            },
        );
        const points = marks.map(({ at }) => map.latLngToLayerPoint(atlas.position(this.scene, ...at)));
        const radii = marks.map((mark) => Math.max(this.radius(mark) - 3, 0));
        const discs = points.map((point, place) =>
            L.bounds([-radii[place], radii[place]].map((by) => point.add([by, by])))
        );
        marks.forEach((mark, place) => {
            const letters = [...mark.id], point = points[place], gap = radii[place] + 6;
            const text = letters.length > labelLengthMax
                ? `${letters.slice(0, labelLengthMax / 4).join("")}…${
                    letters.slice(-labelLengthMax * 3 / 4).join("")
                }`
                : mark.id;
            const width = this.ruler.measureText(text).width + 6;
            // The gap at the far end shows to which point the id belongs.
            const sides = [[gap, -8, 2, 14], [-gap - width, -8, 14, 2]];
            if (place < largest) sides.push([-width / 2, -gap - 16, 2, 2], [-width / 2, gap, 2, 2]);
            const free = sides.map(([x, y, before, after]) => ({
                corner: point.add([x, y]),
                box: L.bounds(point.add([x - before, y - 2]), point.add([x + width + after, y + 18])),
            })).filter(({ box }) => view.contains(box) && !taken.some((other) => other.overlaps(box)));
            // The best side is the one whose largest hidden point is the smallest.
            let best = null, latest = place < largest ? place : discs.length;
            for (const side of free) {
                const hidden = discs.findIndex((disc) => disc.intersects(side.box));
                const first = hidden < 0 ? Infinity : hidden;
                if (first > latest) [best, latest] = [side, first];
            }
            if (!best) return;
            taken.push(best.box);
            const label = atlas.element("span.label", text);
            L.DomUtil.setPosition(label, best.corner.round());
            this.pane.append(label);
            this.shown.push({ label, mark });
        });
    }

    /** Resolves to the mark that is nearest to a click, or to nothing. */
    async nearest(position) {
        const { scene, map } = this, level = atlas.level(scene, map);
        const away = ({ at }) => map.project(atlas.position(scene, ...at)).distanceTo(map.project(position));
        const disc = this.discs.find((mark) => away(mark) <= this.radius(mark));
        if (disc) return disc;
        if (!scene.tiles) {
            const pixel = atlas.place(scene, position).map((at) => Math.floor(at * scene.tile * 2 ** level));
            const inside = pixel.every((at) => at >= 0 && at < scene.tile * 2 ** level);
            return inside ? atlas.load(`rows/${level}/${pixel.join("/")}`) : null;
        }
        const { marks } = await this.known(atlas.tilesInView(scene, map));
        let found = null, least = scene.reach * Math.max(1, atlas.magnified(scene, map));
        for (const mark of marks) {
            const distance = away(mark);
            if (distance <= least) [found, least] = [mark, distance];
        }
        return found;
    }

    async select(event) {
        const click = ++this.clicks;
        const labelled = this.shown.find(({ label }) => label === event.originalEvent.target);
        // A row may move the map, which must not happen in the middle of a double click.
        const pause = new Promise((resolve) => setTimeout(resolve, atlas.Marks.doubleClick.usual));
        const mark = labelled?.mark ?? await this.nearest(event.latlng);
        await pause;
        if (mark && click === this.clicks) this.open(mark);
    }

    /** Goes to a point that was found, so close that a tile has ten points on average. */
    async visit(found) {
        const click = ++this.clicks, { scene, map } = this, last = scene.levels - 1;
        const level = Math.min(Math.ceil(Math.log2(scene.points / 10) / 2), last);
        const zoom = Math.max(level, Math.ceil(map.getZoom()));
        map.setView(atlas.position(scene, ...found.at), zoom, { animate: false });
        if (found.row) return this.open(found);
        // The places in an export's list are rounded, perhaps into the next tile.
        const error = 1e-7;
        const [columns, rows] = found.at.map((at) =>
            [at - error, at + error].map((end) => Math.floor(end * 2 ** last))
        );
        const { marks } = await this.known(columns.flatMap((x) => rows.map((y) => `${last}/${x}/${y}`)));
        const mark = marks.find(({ id, at }) =>
            id === found.id && at.every((place, axis) => Math.abs(place - found.at[axis]) <= error)
        );
        if (click === this.clicks) this.open(mark ?? found);
    }

    open(mark) {
        const { element } = atlas, radius = Math.max(this.radius(mark) + 3, 9);
        const cells = mark.row?.flatMap(([name, value]) => [element("dt", name), element("dd", value)]);
        const row = cells
            ? element("dl", ...cells)
            : element("p.muted", "Its row needs an export with more levels.");
        const content = element(".row", row);
        if (mark.id !== null) content.prepend(element("h2", mark.id));
        const position = atlas.position(this.scene, ...mark.at);
        const size = { minWidth: 160, maxWidth: 340, maxHeight: 320 };
        const popup = L.popup({
            ...size,
            offset: [0, 3 - radius],
            autoPanPadding: [16, 124],
            className: "fresh",
        })
            .setLatLng(position).setContent(content).openOn(this.map);
        // Until then, the second half of a slow double click passes through it to the map.
        setTimeout(() => popup.getElement().classList.remove("fresh"), atlas.Marks.doubleClick.longest);
        this.ring.setLatLng(position).setRadius(radius).addTo(this.map);
    }
};
