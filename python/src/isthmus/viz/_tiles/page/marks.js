// Single points: their ids when the view is close enough, and the row of the one that is clicked.

atlas.Marks = class {
    /** Ids appear when the tiles in the view have at most so many points on average. */
    static perTileMax = 80;
    /** The marks of so many tiles are kept, which is several screens. */
    static keptMax = 512;
    /** Longer ids lose their middle in a label, because paths differ at the end. A click shows all. */
    static labelLengthMax = 40;

    constructor(scene, map, onProblem) {
        Object.assign(this, { scene, map, onProblem, kept: new Map(), shown: [], turn: 0, clicks: 0 });
        this.pane = map.createPane("labels");
        this.ruler = document.createElement("canvas").getContext("2d");
        this.ruler.font = getComputedStyle(this.pane).font;
        this.ring = L.circleMarker([0, 0], { radius: 9, className: "ring", interactive: false });
        map.on("zoomstart", () => this.clear());
        map.on("click", (event) => this.select(event).catch(onProblem));
        map.on("popupclose", () => this.ring.remove());
    }

    clear() {
        this.turn++;
        this.shown = [];
        this.pane.replaceChildren();
    }

    /** Resolves to the marks of a tile, or to null if it has too many. */
    of(name) {
        if (this.scene.tiles && !this.scene.marks.has(name)) {
            return Promise.resolve(this.scene.crowded.has(name) ? null : []);
        }
        if (!this.kept.has(name)) {
            if (this.kept.size >= atlas.Marks.keptMax) this.kept.delete(this.kept.keys().next().value);
            const loading = atlas.load(`marks/${name}`);
            loading.catch(() => this.kept.delete(name));
            this.kept.set(name, loading);
        }
        return this.kept.get(name);
    }

    /** Shows the ids in the view. */
    async update() {
        if (!this.scene.hasIds) return;
        const turn = ++this.turn, { scene, map } = this;
        const tiles = await Promise.all(atlas.tilesInView(scene, map).map((name) => this.of(name)));
        if (turn !== this.turn) return;
        this.clear();
        const view = map.getBounds();
        const marks = tiles.flatMap((tile) => tile ?? []).filter((mark) =>
            mark.id !== null && view.contains(atlas.position(scene, ...mark.at))
        );
        const count = marks.length + tiles.filter((tile) => !tile).length * scene.marksMax;
        const room = map.getSize().x * map.getSize().y / scene.tile ** 2;
        if (count <= room * atlas.Marks.perTileMax) this.label(marks.sort((a, b) => b.weight - a.weight));
    }

    /** An id stands right or left of its point, where it hides no other point and no earlier id. */
    label(marks) {
        const { labelLengthMax } = atlas.Marks, taken = [];
        const points = marks.map(({ at }) => this.map.latLngToLayerPoint(atlas.position(this.scene, ...at)));
        const corners = [[0, 0], this.map.getSize()];
        const view = L.bounds(corners.map((corner) => this.map.containerPointToLayerPoint(corner)));
        marks.forEach((mark, place) => {
            const letters = [...mark.id], point = points[place];
            const text = letters.length > labelLengthMax
                ? `${letters.slice(0, labelLengthMax / 4).join("")}…${
                    letters.slice(-labelLengthMax * 3 / 4).join("")
                }`
                : mark.id;
            const width = this.ruler.measureText(text).width + 6;
            for (const side of [1, -1]) {
                // The gap at the far end shows to which point the id belongs.
                const box = L.bounds(point.add([4 * side, -10]), point.add([(width + 20) * side, 10]));
                if (!view.contains(box)) continue;
                if (taken.some((other) => other.overlaps(box))) continue;
                if (points.some((other) => box.contains(other))) continue;
                taken.push(box);
                const label = atlas.element("span.label", text);
                L.DomUtil.setPosition(label, point.add([side > 0 ? 6 : -6 - width, -8]).round());
                this.pane.append(label);
                this.shown.push({ label, mark });
                break;
            }
        });
    }

    /** Resolves to the mark that is nearest to a click, or to nothing. */
    async nearest(position) {
        const { scene, map } = this, level = atlas.level(scene, map);
        if (!scene.tiles) {
            const pixel = atlas.place(scene, position).map((at) => Math.floor(at * scene.tile * 2 ** level));
            const inside = pixel.every((at) => at >= 0 && at < scene.tile * 2 ** level);
            return inside ? atlas.load(`rows/${level}/${pixel.join("/")}`) : null;
        }
        const tiles = await Promise.all(atlas.tilesInView(scene, map).map((name) => this.of(name)));
        let found = null, least = scene.reach * Math.max(1, 2 ** (map.getZoom() - level));
        for (const mark of tiles.flatMap((tile) => tile ?? [])) {
            const distance = map.project(atlas.position(scene, ...mark.at)).distanceTo(map.project(position));
            if (distance <= least) [found, least] = [mark, distance];
        }
        return found;
    }

    async select(event) {
        const click = ++this.clicks, { element } = atlas;
        const labelled = this.shown.find(({ label }) => label === event.originalEvent.target);
        const mark = labelled?.mark ?? await this.nearest(event.latlng);
        if (!mark || click !== this.clicks) return;
        const cells = mark.row.flatMap(([name, value]) => [element("dt", name), element("dd", value)]);
        const content = element(".row", element("dl", ...cells));
        if (mark.id !== null) content.prepend(element("h2", mark.id));
        const position = atlas.position(this.scene, ...mark.at);
        L.popup({ offset: [0, -6], minWidth: 160, maxWidth: 340, maxHeight: 320, autoPanPadding: [16, 80] })
            .setLatLng(position).setContent(content).openOn(this.map);
        this.ring.setLatLng(position).addTo(this.map);
    }
};
