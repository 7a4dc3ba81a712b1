// Numbers for people. Each takes a number, and shows a dash for one that is missing.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });
const time = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const day = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/** @param {(value: number) => string} format */
const orDash = (format) => (value) => Number.isFinite(value) ? format(value) : String(value ?? "–");
const rounded = (value) => Number(value.toPrecision(3));

export const count = orDash(whole.format);
export const number = orDash(short.format);
export const percent = orDash((share) => `${Math.round(share * 100)}%`);

export const bytes = orDash((size) => {
    const power = Math.max(0, Math.min(5, Math.floor(Math.log2(size || 1) / 10)));
    return `${rounded(size / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
});

/** Takes microseconds. */
export const duration = orDash((us) => {
    const units = [[86400e6, "d"], [3600e6, "h"], [60e6, "min"], [1e6, "s"], [1e3, "ms"]];
    const at = units.findIndex(([size]) => us >= size);
    const [size, unit] = units[at] ?? [1, "µs"];
    if (us < 60e6) return us === 0 ? "0" : `${rounded(us / size)} ${unit}`;
    const [smallSize, smallUnit] = units[at + 1];
    const rest = Math.floor(us % size / smallSize);
    return `${Math.floor(us / size)} ${unit}${rest ? ` ${rest} ${smallUnit}` : ""}`;
});
export const seconds = orDash((value) => duration(value * 1e6));

/** These take microseconds since 1970. */
export const clock = orDash((us) => time.format(us / 1e3));
export const moment = orDash((us) =>
    day.format(us / 1e3) === day.format() ? clock(us) : `${day.format(us / 1e3)}, ${clock(us)}`
);

export const plural = (amount, noun) => `${count(amount)} ${noun}${amount === 1 ? "" : "s"}`;
export const labels = (pairs) => Object.entries(pairs).sort().map((pair) => pair.join("=")).join(", ");
