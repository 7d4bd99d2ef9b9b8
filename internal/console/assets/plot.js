// The pointer shows the value and the time below it.

const time = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });

document.addEventListener("pointermove", (event) => {
  const plot = event.target.closest?.(".plot");
  if (!plot) return;
  const values = plot.dataset.values.split("|");
  const { left, width } = plot.querySelector("svg").getBoundingClientRect();
  const step = Math.max(0, Math.min(values.length - 1, Math.round(((event.clientX - left) / width) * (values.length - 1))));
  const label = plot.querySelector("small");
  label.dataset.was ??= label.textContent;
  label.textContent = `${values[step] || "unknown"} at ${time.format(Number(plot.dataset.start) + step * Number(plot.dataset.step))}`;
});

document.addEventListener("pointerout", (event) => {
  const label = event.target.closest?.(".plot")?.querySelector("small");
  if (label?.dataset.was && !event.relatedTarget?.closest?.(".plot")) {
    label.textContent = label.dataset.was;
    delete label.dataset.was;
  }
});
