// Reads what the client saw from the raw requests of a report. Imports nothing from src, so that it cannot share a bug with the
// checks.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';

/** Fewer failures of one kind are requests that happened to be under way. */
const MIN_FAILURES = 3;
const MIN_RESPONSES = 20;
/** A service is down until the fault is healed if it still loses requests this shortly before. */
const LASTING_US = 1_000_000;

function readEntries(report) {
  const path = join(report, 'recording.ndjson');
  const data = existsSync(path) ? readFileSync(path) : gunzipSync(readFileSync(`${path}.gz`));
  return data
    .toString()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

/**
 * Returns what happened from the injection of a report's fault to its recovery, or undefined if it was not injected:
 * - `outageMs`: from the first lost request to the last, or Infinity if the losses go on.
 * - `lostShare`: the share of the requests that were lost, from 0 to 1.
 * - `latencyMs`: the 90th percentile of the successful requests, which shows a fault that delays only one of two paths.
 * - `failures`: how new connections failed, such as `timeout`, `reset` or `refused`.
 * - `breaks`: how open connections ended.
 */
export function observeFault(report) {
  const entries = readEntries(report);
  const injection = entries.find(({ kind, healed }) => kind === 'fault' && !healed);
  const window = entries.find(({ kind, timeUs }) => kind === 'window' && timeUs > injection?.timeUs);
  if (!injection || !window) return undefined;
  const samples = entries
    .flatMap(({ kind, sample }) => (kind === 'sample' ? sample : []))
    .filter(({ at, end }) => end >= injection.timeUs && at < window.timeUs);
  const requests = samples.filter(({ kind }) => kind === 'new').sort((a, b) => a.at - b.at);
  const failed = requests.filter(({ ok }) => !ok);
  const lost = failed.filter(({ why }) => failed.filter((other) => other.why === why).length >= MIN_FAILURES);
  const isLasting = lost.length > 0 && requests.at(-1).at - lost.at(-1).at < LASTING_US;
  const lossMs = lost.length > 0 ? (lost.at(-1).at - Math.max(lost[0].at, injection.timeUs)) / 1000 : 0;
  const latenciesUs = requests.flatMap(({ ok, at, end }) => (ok ? end - at : [])).sort((a, b) => a - b);
  const listReasons = (list) => [...new Set(list.map(({ why }) => why))].sort();
  return {
    outageMs: isLasting ? Infinity : Math.max(0, lossMs),
    lostShare: lost.length / requests.length,
    latencyMs:
      latenciesUs.length >= MIN_RESPONSES ? latenciesUs[Math.floor(0.9 * latenciesUs.length)] / 1000 : undefined,
    failures: listReasons(lost),
    breaks: listReasons(samples.filter(({ kind, ok, why }) => kind === 'held' && !ok && why !== 'finished')),
  };
}

/** Returns the requests on new connections for each step of a report, in order. */
export function readRequests(report) {
  const entries = readEntries(report);
  const startsUs = entries.flatMap(({ kind, timeUs }) => (kind === 'step' ? timeUs : []));
  const requests = entries.flatMap(({ sample }) => (sample?.kind === 'new' ? sample : [])).sort((a, b) => a.at - b.at);
  return startsUs.map((startUs, i) => requests.filter(({ at }) => at >= startUs && at < (startsUs[i + 1] ?? Infinity)));
}

/** Returns why lvslab could not prove the fault of a report, or undefined. */
export function findUnprovenFault(report) {
  const { results } = JSON.parse(readFileSync(join(report, 'results.json'), 'utf8'));
  const proofs = results.filter(({ id }) => id === 'fault.effect' || id === 'fault.silence');
  return proofs.find(({ verdict }) => verdict === 'inconclusive')?.actual;
}
