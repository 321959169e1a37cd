// Decides whether the observations of one fault agree.

/** Chance decides when these faults lose requests, so only the share of losses can be compared. */
const ERRATIC_FAULT = /^(loss|flap|rate|cpu-limit|arp-spoof):/;
const MAX_SHARE_DIFFERENCE = 0.25;
/** The faults that add latency. Without one, latency shows only how fast a kernel runs. */
export const DELAYING_FAULT = /^(delay|slow):/;
const MAX_LATENCY_RATIO = 1.5;
/** The interval of the health checks, which notice a fault of a server. */
const HEALTH_INTERVAL_MS = 1000;

/**
 * The differences that have a cause outside lvslab's faults. docs/explanation/clocks.md explains each. `row` matches
 * `CLUSTER FAULT`, and `kernel` must be one of those compared.
 */
const KNOWN_DIFFERENCES = [
  {
    row: / (stop:\w+|stop:lb1\/haproxy|restart-network:lb1|delete-vip:.*)$/,
    aspects: ['failures'],
    reason: 'the steps of the fault take longer on a slower kernel',
  },
  {
    row: /^(bgp|bgp-bfd|ospf) (stop|restart-network):lb1$/,
    aspects: ['failures', 'outage'],
    maxOutageMs: 2000,
    reason: 'the steps of the fault take longer on a slower kernel',
  },
  { row: / (kill|disable):rs1\/nginx$/, aspects: ['breaks'], reason: 'a request in flight turns a close into a reset' },
  {
    row: /^(bgp|bgp-bfd|ospf) remove-dependency:/,
    aspects: ['breaks'],
    reason: 'chance decides whether an open connection takes the failed path',
  },
  { row: / cpu-limit:/, aspects: ['outage'], reason: 'a guest kernel counts against the limit' },
  { row: / arp-spoof:/, aspects: ['outage'], reason: 'the last ARP reply wins' },
  {
    row: /^proxy (kill|pause|cut|drop-payload):rs1$|^proxy (hang:rs1\/nginx|remove-dependency:.*)$/,
    kernel: 'qemu',
    aspects: ['failures'],
    reason: "the probe waits longer for a slow service, and gets the proxy's 503",
  },
];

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
  const latenciesMs = results.map(({ latencyMs }) => latencyMs);
  const failureKinds = new Set(results.map(({ failures }) => failures.join()));
  // Few connections are open, and chance decides which path each takes. They must have one way of ending in common.
  const breaks = results.flatMap((result) => result.breaks);
  const breakAlike = breaks.some((why) => results.every((result) => result.breaks.includes(why)));
  const missesFigure = (outageMs) => outageMs < figure.minMs - toleranceMs || outageMs > figure.maxMs + toleranceMs;
  const aspects = {
    outage: outagesMs.some(Number.isFinite) ? getSpread(outagesMs) > toleranceMs : sharesDiffer,
    latency: DELAYING_FAULT.test(fault) && !(Math.max(...latenciesMs) <= MAX_LATENCY_RATIO * Math.min(...latenciesMs)),
    failures: failureKinds.size > 1,
    breaks: breaks.length > 0 && !breakAlike,
    figure: figure !== undefined && outagesMs.some(missesFigure),
  };
  return Object.keys(aspects).filter((name) => aspects[name]);
}

/** Returns the reason for these differences if it is known, and otherwise undefined. */
export function findKnownDifference(cluster, fault, results, differences) {
  const explains = ({ row, kernel, aspects, maxOutageMs = Infinity }) =>
    row.test(`${cluster} ${fault}`) &&
    (kernel === undefined || results.some(({ platform }) => platform === kernel)) &&
    results.every(({ outageMs }) => outageMs <= maxOutageMs) &&
    differences.every((name) => aspects.includes(name));
  return KNOWN_DIFFERENCES.find(explains)?.reason;
}
