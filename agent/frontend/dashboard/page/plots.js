// Draws a `Chart` of the server with uPlot: plots with one time axis, marks for deployments, and shading where a node is missing.

import { $, el, href, setChildren, setText, time } from "./dom.js";

const short = (number) => String(Number(number.toPrecision(3)));

function scaled(value, base, units) {
  const power = Math.min(Math.max(Math.floor(Math.log(value) / Math.log(base)), 0), units.length - 1);
  return `${short(value / base ** power)} ${units[power]}`;
}

/** Formats a value, for each unit of the server. */
export const FORMATS = {
  per_second: (value) => `${short(value)}/s`,
  share: (value) => `${Number((100 * value).toFixed(value < 0.1 ? 2 : 0))}%`,
  seconds: (value) => (value < 1 ? `${short(1000 * value)} ms` : `${short(value)} s`),
  bytes: (value) => scaled(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]),
  bytes_per_second: (value) => scaled(value, 1000, ["B/s", "kB/s", "MB/s", "GB/s"]),
  count: short,
};

/** An axis goes at least this high, so that noise doesn't look like a spike. */
const LEAST_TOP = { per_second: 1, share: 0.05, seconds: 0.01, bytes: 2 ** 20, bytes_per_second: 1000, count: 2 };
const TICKS = { bytes: Array.from({ length: 50 }, (_, power) => 2 ** power), count: [1, 2, 5, 10, 20, 50, 100, 1e3, 1e4, 1e5] };
const FONT_SIZE = 11;

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "short", hourCycle: "h23" });
const day = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const timeLabel = (seconds) => (clock.format(1000 * seconds).match(/[1-9]/) ? clock : day).format(1000 * seconds);
const TIME_TICKS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 7200, 14400, 21600].map((minutes) => 60 * minutes);

/** Red is only for what has gone wrong, and green is left to the status. */
function inkOf({ label, values }, index) {
  if (["failed", "OOM kills"].includes(label)) return values.some(Boolean) ? "red" : "muted";
  return label === "limit" ? "muted" : ["blue", "magenta"][index];
}

const colours = new Map();

/** Resolves a colour of the theme for a canvas, which knows no variables. */
function colour(name, opacity = 1) {
  if (!colours.has(name)) {
    const probe = document.body.appendChild(el("span"));
    probe.style.color = `var(--${name})`;
    colours.set(name, getComputedStyle(probe).color.match(/[\d.]+/g).join(" "));
    probe.remove();
  }
  return `rgb(${colours.get(name)} / ${opacity})`;
}

/** Each `Figure` by its canvas area. Only those on the screen are drawn. */
const figures = new Map();
const resized = new ResizeObserver((entries) => entries.forEach(({ target }) => figures.get(target)?.draw()));
const scrolled = new IntersectionObserver((entries) => entries.forEach(({ target, isIntersecting }) => figures.get(target)?.setVisible(isIntersecting)));

matchMedia("(prefers-color-scheme: dark)").onchange = () => {
  colours.clear();
  for (const figure of figures.values()) figure.draw();
};

/** The period that the viewer has chosen for all plots. */
export const chosenPeriod = () => ({ last: Number($("#range").value) });

/** Shows a chart in an element. A click leads to that moment of `subject`; `moment` is the one to highlight. */
export function drawChart(element, chart, subject, moment) {
  const earlier = element.figures ?? new Map();
  element.figures = new Map(chart.plots.map(({ title }) => [title, earlier.get(title) ?? new Figure()]));
  for (const [title, figure] of earlier) if (!element.figures.has(title)) figure.destroy();
  setChildren(element, [...element.figures.values()].map((figure) => figure.element));
  for (const plot of chart.plots) Object.assign(element.figures.get(plot.title), { chart, plot, subject, moment }).draw();
}

/** Frees the plots of an element. */
export const clearChart = (element) => drawChart(element, { plots: [] });

/** One plot with its caption. */
class Figure {
  caption = el("figcaption");
  pointer = el("p.pointer");
  area = el("div.canvas");
  element = el("figure", {}, this.caption, this.area);

  constructor() {
    figures.set(this.area, this);
    resized.observe(this.area);
    scrolled.observe(this.area);
  }

  destroy() {
    figures.delete(this.area);
    resized.unobserve(this.area);
    scrolled.unobserve(this.area);
    this.uplot?.destroy();
  }

  setVisible(isVisible) {
    this.isVisible = isVisible;
    this.draw();
  }

  draw() {
    this.showValues();
    const size = this.isVisible && { width: this.area.clientWidth, height: this.area.clientHeight };
    if (!size?.width) return;
    const { times, step } = this.chart;
    const data = [times.map((start) => start + step / 2), ...this.plot.lines.map((line) => line.values)];
    if (this.uplot) {
      this.uplot.setSize(size);
      this.uplot.setData(data);
    } else {
      this.uplot = new uPlot({ ...size, ...this.options() }, data, this.area);
      this.area.append(this.pointer);
      this.uplot.over.onclick = ({ offsetX }) => this.open(this.uplot.posToIdx(offsetX));
    }
  }

  options() {
    const { unit, lines } = this.plot;
    const axis = { stroke: () => colour("muted"), font: `${FONT_SIZE}px system-ui`, grid: { stroke: () => colour("line", 0.6), width: 1 }, ticks: { show: false }, gap: 4 };
    const series = (line, index) => ({
      stroke: () => colour(inkOf(line, index)),
      fill: index ? undefined : () => colour(inkOf(line, index), 0.12),
      width: 1.5,
      dash: line.label === "limit" ? [4, 4] : undefined,
      points: { show: false, size: 4, fill: () => colour(inkOf(line, index)), filter: isolatedPoints },
    });
    return {
      legend: { show: false },
      padding: [FONT_SIZE + 3, 16, 0, 0],
      cursor: { y: false, drag: { x: false } },
      scales: {
        x: { range: () => [this.chart.times[0], this.chart.times.at(-1) + this.chart.step] },
        y: { range: (_, least, most) => [0, Math.max(1.05 * most, LEAST_TOP[unit])] },
      },
      axes: [
        { ...axis, size: 26, gap: 9, space: 55, incrs: TIME_TICKS, values: (_, ticks) => ticks.map(timeLabel) },
        { ...axis, size: 56, space: 20, incrs: TICKS[unit], values: (_, ticks) => ticks.map((tick) => FORMATS[unit](tick)) },
      ],
      series: [{}, ...lines.map(series)],
      hooks: { draw: [(uplot) => this.annotate(uplot)], setCursor: [() => this.showValues()] },
    };
  }

  /** Shows the values under the pointer, or else the current ones. */
  showValues() {
    const { title, unit, lines } = this.plot;
    const { times, step, partial, marks } = this.chart;
    const index = this.uplot?.cursor.idx;
    const start = times[index];
    const values = lines.map((line, number) => {
      // The newest step may not have been recorded yet.
      const value = start ? line.values[index] : (line.values.at(-1) ?? line.values.at(-2) ?? null);
      const isUsed = !number || line.values.some((known) => known !== null);
      return isUsed && el(`span.${inkOf({ ...line, values: [value] }, number)}`, {}, `${line.label} ${value === null ? "–" : FORMATS[unit](value)}`);
    });
    this.caption.replaceChildren(el("b", {}, title), ...values.filter(Boolean));
    const labels = marks.filter((mark) => mark.time >= start && mark.time < start + step).map((mark) => mark.label);
    setText(this.pointer, start ? [time(1000 * start), ...labels, partial[index] && "a node is missing"].filter(Boolean).join(" · ") : "");
  }

  /** Draws the gaps, the chosen moment and the deployments. */
  annotate(uplot) {
    const { ctx, bbox: { left, top, width, height } } = uplot;
    const { times, step, partial, marks } = this.chart;
    const x = (seconds) => Math.round(Math.min(Math.max(uplot.valToPos(seconds, "x", true), left), left + width));
    const shade = (from, to) => ctx.fillRect(x(from), top, x(to) - x(from), height);
    ctx.save();
    ctx.fillStyle = colour("yellow", 0.2);
    for (const start of times.filter((_, index) => partial[index])) shade(start, start + step);
    ctx.fillStyle = colour("blue", 0.2);
    if (this.moment) shade(...this.moment);
    Object.assign(ctx, { fillStyle: colour("magenta"), font: `${FONT_SIZE * devicePixelRatio}px system-ui`, textAlign: "right", textBaseline: "bottom" });
    // Where labels would overlap, the newest is kept.
    let freeUntil = left + width;
    for (const mark of marks.filter((mark) => mark.time >= times[0]).reverse()) {
      ctx.fillRect(x(mark.time), top, devicePixelRatio, height);
      const labelWidth = ctx.measureText(mark.label).width;
      const right = Math.min(x(mark.time) + labelWidth / 2, freeUntil);
      if (right < x(mark.time)) continue;
      ctx.fillText(mark.label, right, top);
      freeUntil = right - labelWidth - FONT_SIZE;
    }
    ctx.restore();
  }

  /** Opens a step with its neighbours, because a step may be only a pixel wide. */
  open(index) {
    const { times, step } = this.chart;
    $("#request-filter").value = this.plot.title === "Errors" ? "failed" : "all";
    location.hash = `${href(this.subject)}?from=${times[index] - 2 * step}&to=${times[index] + 3 * step}`;
  }
}

/** Returns the indexes of the values that have no neighbour, and so no line. */
function isolatedPoints(uplot, line) {
  const values = uplot.data[line];
  const isKnown = (index) => typeof values[index] === "number";
  return [...values.keys()].filter((index) => isKnown(index) && !isKnown(index - 1) && !isKnown(index + 1));
}
