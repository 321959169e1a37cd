// Decides whether the observations of one fault agree.

/** Chance decides when these faults lose requests, so only the share of losses can be compared. */
const ERRATIC_FAULT = /^(loss|flap|rate|cpu-limit|arp-spoof):/;
const MAX_SHARE_DIFFERENCE = 0.25;
export const MAX_LATENCY_DIFFERENCE_MS = 25;
/** The interval of the health checks, which notice a fault of a server. */
const HEALTH_INTERVAL_MS = 1000;

/**
 * The differences that have a cause outside lvslab's faults. docs/explanation/clocks.md explains each.
 * @type {{ clusters: RegExp, faults: RegExp, differences: string[], reason: string }[]}
 */
const KNOWN_DIFFERENCES = [];

function getSpread(values) {
  return Math.max(...values) - Math.min(...values);
}

/**
 * Lists the aspects in which results of `observeFault` differ: `outage`, `latency`, `failures`, `breaks`, `figure` or `error`.
 * @param figure The shortest and the longest outage that an RFC allows, if it has any.
 * @param intervalMs The interval of the timer that notices a fault of a director. Outages may differ by this much.
 */
export function findDifferences(fault, results, figure, intervalMs) {
  if (results.some(({ error }) => error)) return ['error'];
  const toleranceMs = fault.includes(':rs1') ? HEALTH_INTERVAL_MS : intervalMs;
  const outagesMs = results.map(({ outageMs }) => outageMs);
  const sharesDiffer = getSpread(results.map(({ lostShare }) => lostShare)) > MAX_SHARE_DIFFERENCE;
  if (ERRATIC_FAULT.test(fault)) return sharesDiffer ? ['outage'] : [];
  const failureKinds = new Set(results.map(({ failures }) => failures.join()));
  // Few connections are open, and chance decides which path each takes. They must have one way of ending in common.
  const breaks = results.flatMap((result) => result.breaks);
  const breakAlike = breaks.some((why) => results.every((result) => result.breaks.includes(why)));
  const missesFigure = (outageMs) => outageMs < figure.minMs - toleranceMs || outageMs > figure.maxMs + toleranceMs;
  const aspects = {
    outage: outagesMs.some(Number.isFinite) ? getSpread(outagesMs) > toleranceMs : sharesDiffer,
    latency: getSpread(results.flatMap(({ latencyMs }) => latencyMs ?? [])) > MAX_LATENCY_DIFFERENCE_MS,
    failures: failureKinds.size > 1,
    breaks: breaks.length > 0 && !breakAlike,
    figure: figure !== undefined && outagesMs.some(missesFigure),
  };
  return Object.keys(aspects).filter((name) => aspects[name]);
}

/** Returns the reason for these differences if it is known, and otherwise undefined. */
export function findKnownDifference(cluster, fault, differences) {
  const explains = (known) =>
    known.clusters.test(cluster) &&
    known.faults.test(fault) &&
    differences.every((name) => known.differences.includes(name));
  return KNOWN_DIFFERENCES.find(explains)?.reason;
}
