// The map: its tiles, its controls, and the view in the address.

(async () => {
    const find = (selector) => document.querySelector(selector);
    /** An export can be magnified by so many levels beyond its last. */
    const magnifications = 2;

    /** Says why something could not be loaded. A server's answer has the reason. */
    async function report(error) {
        let reason = "A file of this map is missing.";
        if (location.protocol !== "file:") {
            try {
                const response = await fetch(error.message);
                if (response.status !== 404) {
                    reason = response.ok ? "A part failed to load." : await response.text();
                }
            } catch {
                reason = "The program that serves this map has ended, or cannot be reached.";
            }
        }
        find("#problem span").textContent = reason;
        find("#problem").hidden = false;
    }
    find("#problem button").onclick = () => location.reload();

    const scene = await atlas.load("scene").catch(report);
    if (!scene) return;
    for (const list of ["tiles", "marks", "crowded"]) scene[list] &&= new Set(scene[list]);
    document.title = find("h1").textContent = scene.title;
    find("#size").textContent = scene.size;
    document.documentElement.style.colorScheme = scene.isDark ? "dark" : "light";
    document.documentElement.style.setProperty("--background", scene.background);

    const box = (left, top, right, bottom) =>
        L.latLngBounds(atlas.position(scene, left, top), atlas.position(scene, right, bottom));
    const map = L.map("map", {
        crs: L.CRS.Simple,
        minZoom: 0,
        maxZoom: scene.levels - 1 + (scene.tiles ? magnifications : 0),
        zoomControl: false,
        attributionControl: false,
        wheelPxPerZoomLevel: 120,
    });

    const Tiles = L.TileLayer.extend({
        _isValidTile(at) {
            const exists = scene.tiles?.has(`${at.z}/${at.x}/${at.y}`) ?? true;
            return exists && L.TileLayer.prototype._isValidTile.call(this, at);
        },

        /** Leaflet goes on loading tiles that were panned away. Ending the request cancels the task. */
        dropUnseen() {
            const seen = new Set(atlas.tilesInView(scene, map));
            for (const [key, { coords: at, loaded }] of Object.entries(this._tiles)) {
                if (!loaded && !seen.has(`${at.z}/${at.x}/${at.y}`)) this._removeTile(key);
            }
            if (this.isLoading() && this._noTilesToLoad()) {
                this._loading = false;
                this.fire("load");
            }
        },
    });
    const tiles = new Tiles("tiles/{z}/{x}/{y}.png", {
        tileSize: scene.tile,
        bounds: box(0, 0, 1, 1),
        maxZoom: map.getMaxZoom(),
        maxNativeZoom: scene.levels - 1,
        updateWhenZooming: false,
    });
    const marks = new atlas.Marks(scene, map, report);
    const legend = new atlas.Legend(find("#legend"));
    new atlas.Search(scene, find("#search"), (mark) => marks.visit(mark).catch(report), report);

    // Requests for marks cannot be cancelled, so they wait for the tiles.
    function settle() {
        if (tiles.isLoading()) return;
        find("#busy").hidden = true;
        marks.update().catch(report);
        legend.show(atlas.level(scene, map)).catch(report);
    }
    tiles.on("loading", () => find("#busy").hidden = false);
    tiles.on("load", settle);
    tiles.on("tileerror", ({ tile }) => find("#problem").hidden && report(new Error(tile.src)));

    /** Tiles are sharpest at whole levels, so only these two views lie between them. */
    function between(change) {
        map.options.zoomSnap = 0;
        change();
        map.options.zoomSnap = 1;
    }
    const [across, down] = scene.axes.map(({ share }) => share / 2);
    const data = box(0.5 - across, 0.5 - down, 0.5 + across, 0.5 + down);
    function showAll() {
        // The data keeps clear of the legend, whose size is that in map.css.
        const [left, bottom] = !scene.hasLegend
            ? [0, 0]
            : innerWidth > 560
            ? [236, 0]
            : [0, 0.3 * innerHeight];
        const padding = { paddingTopLeft: [24 + left, 24], paddingBottomRight: [24, 24 + bottom] };
        between(() => map.fitBounds(data, { ...padding, animate: false }));
    }
    function showAddress() {
        const view = location.hash.slice(1).split("/").map(Number);
        if (view.length !== 3 || !view.every(Number.isFinite)) return showAll();
        between(() => map.setView(atlas.position(scene, view[1], view[2]), view[0], { animate: false }));
    }

    /** Microseconds as a duration or as a date, down to about the `step` between two pixels. */
    function timeText([isDuration, zone], value, step) {
        if (isDuration) {
            const units = [["d", 864e8], ["h", 36e8], ["min", 6e7], ["s", 1e6], ["ms", 1e3]];
            const [unit, size] = units.find(([, size]) => Math.abs(value) >= size) ?? ["us", 1];
            const digits = Math.min(Math.max(Math.ceil(Math.log10(size / step)), 0), 17);
            return `${(value / size).toFixed(digits)} ${unit}`;
        }
        const date = new Date(value / 1000);
        const options = { timeZone: zone ?? "UTC", year: "numeric", month: "2-digit", day: "2-digit" };
        if (step < 864e8) options.hour = options.minute = "2-digit";
        if (step < 6e7) options.second = "2-digit";
        if (step < 1e6) options.fractionalSecondDigits = 3;
        try {
            // Swedish dates are those of ISO 8601, but for the decimal comma.
            return date.toLocaleString("sv-SE", options).replace(",", ".");
        } catch {
            // The browser does not know the zone.
            return date.toUTCString();
        }
    }

    function showPlace(position) {
        const pixels = scene.tile * 2 ** map.getZoom();
        find("#place").replaceChildren(
            ...atlas.place(scene, position).flatMap((at, axis) => {
                const { centre, radius, share, time } = scene.axes[axis];
                const value = centre + (axis ? 0.5 - at : at - 0.5) * 2 / share * radius;
                // As many digits as tell two pixels apart.
                const digits = Math.ceil(Math.log10(Math.abs(value / radius) * share * pixels)) + 1;
                const number = digits >= 1 ? Number(value.toPrecision(Math.min(digits, 17))) : 0;
                const text = time ? timeText(time, value, 2 * radius / share / pixels) : number;
                return [atlas.element("span.muted", "xy"[axis]), atlas.element("span", String(text))];
            }),
            atlas.element("span.muted", "level"),
            atlas.element("span", String(atlas.level(scene, map))),
        );
    }

    function moved() {
        const centre = atlas.place(scene, map.getCenter()).map((at) => Number(at.toFixed(10)));
        history.replaceState(null, "", `#${[Number(map.getZoom().toFixed(2)), ...centre].join("/")}`);
        find("#in").disabled = map.getZoom() >= map.getMaxZoom();
        find("#out").disabled = map.getZoom() <= map.getMinZoom();
        showPlace(map.getCenter());
        find("#legend").style.setProperty("--magnified", atlas.magnified(scene, map));
        tiles.dropUnseen();
        settle();
    }

    showAddress();
    tiles.addTo(map);
    moved();
    map.on("moveend", moved);
    map.on("mousemove", (event) => showPlace(event.latlng));
    addEventListener("hashchange", showAddress);
    find("#in").onclick = () => map.zoomIn();
    find("#out").onclick = () => map.zoomOut();
    find("#all").onclick = showAll;
})();
