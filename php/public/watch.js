/** The history of this page: the gaps between good answers, and the longest gap around each change of master. */

export const GAP_S = 0.75; // the shortest gap
const BEFORE_S = 15; // a gap belongs to a change that the page notices up to this much later,
const AFTER_S = 3; // or this much earlier
const HISTORY_S = 60;

export class Watch {
  /** @param costs the gaps of earlier changes by their time, from before a reload of the page */
  constructor(now, costs = {}) {
    Object.assign(this, { since: now, costs, spans: [], longest: 0, steps: 0, last: null, answeredAt: now });
    this.intervals = [];
    this.change = null;
    this.failures = []; // the gaps in which a request failed; the current one has no end
  }

  /** Record a good answer, and return whether it came from another master than the last one. */
  good(answer, now) {
    const name = answer.master.name;
    const gap = now - this.answeredAt;
    const isOther = this.last !== null && this.last.master.name !== name;
    if (this.last !== null) {
      this.steps += answer.visitor.count <= this.last.visitor.count;
      this.longest = Math.max(this.longest, gap);
    }
    this.#endFailure(now);
    this.#extend(name, now, gap);
    this.#recordCost(answer, isOther, gap, now);
    this.answeredAt = now;
    this.last = answer;
    return isOther;
  }

  get isFailing() {
    return this.failures.at(-1)?.to === null;
  }

  /** Record that a request has failed. */
  fail() {
    if (!this.isFailing) this.failures.push({ from: this.answeredAt, to: null });
  }

  /** Return the time since the last good answer, in seconds. */
  without(now) {
    return now - this.answeredAt;
  }

  /** Continue after the page was in the background. That time is not a gap, and changes in it cost nothing. */
  resume(now) {
    this.#endFailure(this.answeredAt);
    this.spans.push({ from: this.answeredAt, to: now, name: null });
    this.answeredAt = now;
    this.intervals = [];
    this.last = null;
  }

  #endFailure(now) {
    for (const failure of this.failures) failure.to ??= now;
    this.failures = this.failures.filter((old) => now - old.to < HISTORY_S);
  }

  #extend(name, now, gap) {
    const span = this.spans.at(-1);
    if (span?.name === name && gap < GAP_S) span.to = now;
    else this.spans.push({ from: gap < GAP_S ? this.answeredAt : now, to: now, name });
    this.spans = this.spans.filter((old) => now - old.to < HISTORY_S);
  }

  #recordCost(answer, isOther, gap, now) {
    if (this.change !== null && now - this.change.noticed > AFTER_S) {
      this.change = null;
      this.intervals = [];
    }
    this.intervals = this.intervals.filter((interval) => now - interval.end < BEFORE_S);
    this.intervals.push({ end: now, gap });
    const [newest] = answer.changes;
    if (isOther && newest?.to === answer.master.name) this.change = { at: newest.at, noticed: now };
    if (this.change !== null) this.costs[this.change.at] = Math.max(...this.intervals.map((interval) => interval.gap));
  }
}
