/** Draws the last minute: which master answered when, the slow answers and the failures. */

import { GAP_S } from "./watch.js";

const SPAN_S = 60;
const TOP = 18;
const HEIGHT = 22;
const BELOW = TOP + HEIGHT + 14;
const LETTER = 8.5; // the width of a letter, roughly
const NS = "http://www.w3.org/2000/svg";

export function draw(svg, watch, now) {
  const width = svg.clientWidth;
  const x = (time) => Math.max(0, width * (1 - (now - time) / SPAN_S));
  const parts = [bar("slow", x(watch.since), width)];
  for (const span of watch.spans) {
    parts.push(bar(span.name === null ? "hidden" : "good", x(span.from), x(end(span, watch, now))));
  }
  parts.push(...watch.failures.map(({ from, to }) => bar("failed", x(from), x(to ?? now))));
  parts.push(...names(watch.spans, x, width));
  parts.push(text("−60 s", 0, "start"), text("now", width, "end"));
  svg.replaceChildren(...parts);
  svg.setAttribute("aria-label", description(watch, now));
}

/** Write each master's name at its first answer, unless it would overlap the name before. */
function* names(spans, x, width) {
  let free = 0;
  let previous = null;
  for (const { name, from } of spans) {
    if (name === null || name === previous) continue;
    previous = name;
    const left = Math.min(x(from), width - LETTER * name.length);
    if (left < free) continue;
    free = left + LETTER * name.length;
    yield text(name, left, "start", TOP - 5, "name");
  }
}

/** The last span goes on until the next answer is late. */
function end(span, watch, now) {
  return span === watch.spans.at(-1) && watch.without(now) < GAP_S ? now : span.to;
}

function description(watch, now) {
  const gaps = watch.spans.slice(1).map((span, index) => span.from - watch.spans[index].to).filter((gap) => gap > 0);
  const last = watch.without(now);
  if (last > 1) gaps.push(last);
  if (!gaps.length) return "No outage in the last minute";
  return `Outages in the last minute: ${gaps.map((gap) => `${gap.toFixed(1)} s`).join(", ")}`;
}

function bar(kind, from, to) {
  return element("rect", { class: kind, x: from, y: TOP, width: Math.max(0, to - from), height: HEIGHT });
}

function text(content, x, anchor, y = BELOW, kind = "quiet") {
  const label = element("text", { x, y, class: kind, "text-anchor": anchor });
  label.textContent = content;
  return label;
}

function element(name, attributes) {
  const node = document.createElementNS(NS, name);
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  return node;
}
