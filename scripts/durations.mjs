// Measures where the time of a test run goes. The default export is a vitest reporter.
import { writeFileSync } from 'node:fs';
import { relative } from 'node:path';

const SLOWEST_FILES = 15;

/**
 * Prints the time of each test file as it ends, and saves the spans to `outputFile.durations`. The times of vitest's own
 * reporters leave out imports and hooks, in which many files run their labs.
 */
export default class DurationReporter {
  #config;
  #startsMs = new Map();
  #spans = [];

  onInit({ config }) {
    this.#config = config;
  }

  onTestModuleQueued({ id }) {
    this.#startsMs.set(id, Date.now());
  }

  onTestModuleEnd({ id, moduleId }) {
    const file = relative(this.#config.root, moduleId);
    const [, area] = /^(?:test\/)?(?:e2e\/|release\/)?([^/]+)/.exec(file);
    const endMs = Date.now();
    const startMs = this.#startsMs.get(id) ?? endMs;
    this.#spans.push({ area, file, startMs, endMs });
    process.stdout.write(`» ${file} took ${((endMs - startMs) / 1000).toFixed(1)} s\n`);
  }

  onTestRunEnd() {
    writeFileSync(this.#config.outputFile.durations, JSON.stringify(this.#spans));
  }
}

/** Divides every moment evenly among the spans that contain it. Returns the milliseconds of each area, largest first. */
function shareWallTime(spans) {
  const momentsMs = spans.flatMap(({ startMs, endMs }) => [startMs, endMs]).sort((a, b) => a - b);
  const sharesMs = new Map();
  for (let i = 1; i < momentsMs.length; i++) {
    const [fromMs, toMs] = [momentsMs[i - 1], momentsMs[i]];
    const running = spans.filter(({ startMs, endMs }) => startMs <= fromMs && endMs >= toMs);
    for (const { area } of running) sharesMs.set(area, (sharesMs.get(area) ?? 0) + (toMs - fromMs) / running.length);
  }
  return [...sharesMs].sort(([, a], [, b]) => b - a);
}

function formatRow(name, ms) {
  return `${(ms / 60_000).toFixed(1).padStart(6)}  ${name}`;
}

/** Formats the wall time of each area, and of the slowest files. */
export function formatDurations(spans) {
  const totalMs = Math.max(...spans.map(({ endMs }) => endMs)) - Math.min(...spans.map(({ startMs }) => startMs));
  const slowest = spans
    .filter(({ file }) => file !== undefined)
    .map(({ file, startMs, endMs }) => ({ file, ms: endMs - startMs }))
    .sort((a, b) => b.ms - a.ms)
    .slice(0, SLOWEST_FILES);
  return [
    'Minutes by area (files that run at once share the time):',
    ...shareWallTime(spans).map(([area, ms]) => formatRow(area, ms)),
    formatRow('total', totalMs),
    'Minutes of the slowest files:',
    ...slowest.map(({ file, ms }) => formatRow(file, ms)),
    '',
  ].join('\n');
}
