const relative = new Intl.RelativeTimeFormat("en", { numeric: "auto", style: "short" });
const absolute = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });
const units = [["year", 31_536_000], ["month", 2_592_000], ["day", 86_400], ["hour", 3600], ["minute", 60], ["second", 1]];

// localize shows the times within an element as "5 min ago", and in the viewer's zone as a tooltip.
export function localize(within) {
  for (const label of within.querySelectorAll("[data-clock]")) label.textContent = clock.format(Number(label.dataset.clock));
  for (const element of within.querySelectorAll("time[datetime]")) {
    const at = new Date(element.dateTime);
    const seconds = (at - Date.now()) / 1000;
    const [unit, size] = units.find(([, size]) => Math.abs(seconds) >= size) ?? units.at(-1);
    const text = relative.format(Math.round(seconds / size), unit);
    if (element.textContent !== text) element.textContent = text;
    element.title = absolute.format(at);
  }
}
