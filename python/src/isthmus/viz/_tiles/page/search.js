// Finds points by their ids. A server searches in the cluster, and an export has a list of its ids.

atlas.Search = class {
    /** A search reads all ids, so it waits for a pause of so many milliseconds in the typing. */
    static pause = 200;

    constructor(scene, form, onChoice, onProblem) {
        const [input, list, note] = form.children;
        Object.assign(this, { scene, input, list, note, onChoice, found: [], current: 0, turn: 0 });
        form.hidden = !scene.hasIds;
        input.maxLength = scene.charactersMax;
        input.oninput = () => {
            this.close();
            this.timer = setTimeout(() => this.update().catch(onProblem), atlas.Search.pause);
        };
        input.onblur = () => this.close();
        input.onkeydown = (event) => {
            const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
            if (!step || !this.found.length) return;
            event.preventDefault();
            this.point((this.current + step + this.found.length) % this.found.length);
        };
        // The field keeps the focus, or the list would be gone before the click.
        list.onmousedown = (event) => event.preventDefault();
        form.onsubmit = async (event) => {
            event.preventDefault();
            const isReady = this.found.length || await this.update().catch(onProblem);
            if (isReady) this.choose(this.found[this.current]);
        };
    }

    close() {
        clearTimeout(this.timer);
        this.turn++;
        this.found = [];
        this.list.replaceChildren();
        this.note.textContent = "";
        this.input.ariaExpanded = "false";
    }

    /** Resolves to marks, in the order of `best` in search.py. Those of an export lack their rows. */
    async find(text) {
        const { scene } = this;
        if (!scene.tiles) {
            const bytes = [...new TextEncoder().encode(text)];
            return atlas.load(`search/${bytes.map((byte) => byte.toString(16).padStart(2, "0")).join("")}`);
        }
        const wanted = text.toLowerCase(), fits = [[], [], []];
        for (const [id, across, down] of await (this.entries ??= atlas.load("marks/ids"))) {
            const lowered = id.toLowerCase(), place = lowered.indexOf(wanted);
            const fit = fits[lowered === wanted ? 0 : place ? 2 : 1];
            if (place >= 0 && fit.length < scene.foundMax) fit.push({ id, at: [across, down] });
        }
        return fits.flat().slice(0, scene.foundMax);
    }

    /** Resolves to whether there is something to choose. */
    async update() {
        this.close();
        const { turn, scene: { searched } } = this, text = this.input.value.trim();
        if (!text) return false;
        this.note.textContent = "Searching…";
        const found = await this.find(text);
        if (turn !== this.turn) return false;
        this.found = found;
        this.list.replaceChildren(...found.map((mark, place) =>
            Object.assign(atlas.element("li", mark.id), {
                id: `found-${place}`,
                role: "option",
                title: mark.id,
                onclick: () => this.choose(mark),
            })
        ));
        const limit = searched ? `This export can search only ${searched.toLocaleString("en")} ids.` : "";
        this.note.textContent = found.length ? limit : `No id contains this. ${limit}`;
        this.input.ariaExpanded = String(found.length > 0);
        this.point(0);
        return found.length > 0;
    }

    point(current) {
        this.current = current;
        [...this.list.children].forEach((item, place) => item.ariaSelected = String(place === current));
        this.input.setAttribute("aria-activedescendant", `found-${current}`);
    }

    choose(mark) {
        this.close();
        this.onChoice(mark);
    }
};
