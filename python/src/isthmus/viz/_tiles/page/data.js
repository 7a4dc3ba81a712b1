// Loads the data of the map, and makes elements of it.
//
// Data comes as scripts that call `atlas.receive`, because a page that is opened as a file cannot fetch.
// Places are given in the world, a square from (0, 0) at the top left to (1, 1).

globalThis.atlas = {
    /** Called by a script with data. */
    receive(value) {
        document.currentScript.value = value;
    },

    /** Resolves to the data in `name`.js. */
    load(name) {
        return new Promise((resolve, reject) => {
            const script = document.createElement("script");
            script.src = `${name}.js`;
            script.onload = script.onerror = () => {
                script.remove();
                if ("value" in script) resolve(script.value);
                else reject(new Error(script.src));
            };
            document.head.append(script);
        });
    },

    /** An element, as in `element("p.note", "text")`. A string always becomes text, never markup. */
    element(selector, ...children) {
        const [tag, ...classes] = selector.split(".");
        const made = document.createElement(tag || "div");
        made.classList.add(...classes);
        made.append(...children);
        return made;
    },

    /** Leaflet's coordinates of a place in the world. */
    position: (scene, across, down) => L.latLng(-down * scene.tile, across * scene.tile),

    /** The place in the world of Leaflet's coordinates. */
    place: (scene, position) => [position.lng / scene.tile, -position.lat / scene.tile],

    /** The level whose tiles are shown. An export magnifies its last one. */
    level: (scene, map) => Math.max(0, Math.min(Math.round(map.getZoom()), scene.levels - 1)),

    /** By how much those tiles are scaled. */
    magnified: (scene, map) => 2 ** (map.getZoom() - atlas.level(scene, map)),

    /** The names of the tiles in the view. */
    tilesInView(scene, map) {
        const level = atlas.level(scene, map), side = 2 ** level, view = map.getBounds();
        const [left, top] = atlas.place(scene, view.getNorthWest()).map((at) => Math.floor(at * side));
        const [right, bottom] = atlas.place(scene, view.getSouthEast()).map((at) => Math.floor(at * side));
        const names = [];
        for (let row = Math.max(top, 0); row <= Math.min(bottom, side - 1); row++) {
            for (let column = Math.max(left, 0); column <= Math.min(right, side - 1); column++) {
                names.push(`${level}/${column}/${row}`);
            }
        }
        return names;
    },
};
