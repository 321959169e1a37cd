// Usage: node scripts/failover-picture.mjs
// Draws the README's picture of a failover from a real test of docs/examples/pair. Needs a build and a container engine.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { EXAMPLE_FOLDER, SEED } from './transcripts.mjs';

const PICTURE = 'docs/screenshots/failover.svg';
const DIRECTORS = ['lb1', 'lb2'];

const WIDTH = 880;
const HEIGHT = 272;
const PLOT = { left: 96, right: WIDTH - 24, top: 92, bottom: 222 };
const ROW_TOPS = { lb1: 100, lb2: 140, client: 190 };
const ROW_HEIGHT = 30;
const COLOURS = { text: '#1f2328', muted: '#59636e' };
const STATES = {
  MASTER: { label: 'master', fill: '#0969da', text: '#ffffff' },
  BACKUP: { label: 'backup', fill: '#ddf4ff', text: COLOURS.text },
  OFF: { label: 'off', fill: '#e6e8eb', text: COLOURS.muted },
  ANSWERED: { label: 'answered', fill: '#aceebb', text: COLOURS.text },
  LOST: { label: 'requests are lost', fill: '#cf222e', text: '#ffffff' },
};

/** Powers off the master, and returns the entries of the recording. */
function recordFailover() {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-picture-'));
  try {
    const files = DIRECTORS.map((name) => `${name}/keepalived.conf`);
    const options = ['--grep', 'when lb1 is killed', '--seed', SEED, '--evidence', 'all', '--report', folder];
    execFileSync(resolve('bin/lab'), ['test', ...files, ...options], { cwd: EXAMPLE_FOLDER, stdio: 'inherit' });
    const lines = readFileSync(join(folder, 'recording.ndjson'), 'utf8').trimEnd().split('\n');
    return lines.map((line) => JSON.parse(line));
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const entries = recordFailover();
const [powerOff, powerOn] = entries.filter(({ kind }) => kind === 'fault');
const requests = entries.filter(({ kind, sample }) => kind === 'sample' && sample.kind === 'new').map((e) => e.sample);
const startUs = powerOff.timeUs - 1_500_000;
const endUs = Math.max(...requests.map(({ at }) => at));

function toX(timeUs) {
  const share = Math.max(0, timeUs - startUs) / (endUs - startUs);
  return Math.round(10 * (PLOT.left + share * (PLOT.right - PLOT.left))) / 10;
}

function drawText(x, y, text, { fill = COLOURS.text, anchor = 'start', weight = 'normal', size = 14 } = {}) {
  return `<text x="${x}" y="${y}" fill="${fill}" text-anchor="${anchor}" font-weight="${weight}" font-size="${size}">${text}</text>`;
}

/** Lists the VRRP states that keepalived has logged, and the power-off. */
function listStateChanges(node) {
  const logged = entries.flatMap(({ kind, node: source, text, timeUs }) => {
    const state = kind === 'log' && source === node && /Entering (MASTER|BACKUP) STATE/.exec(text)?.[1];
    return state ? { state, timeUs } : [];
  });
  const outages = powerOff.spec === `kill:${node}` ? [{ state: 'OFF', timeUs: powerOff.timeUs }] : [];
  return [...logged, ...outages].sort((a, b) => a.timeUs - b.timeUs);
}

/** Lists the moments at which the client's requests began to succeed or to fail. */
function listResponseChanges() {
  const sorted = requests.toSorted((a, b) => a.at - b.at);
  const changes = sorted.filter(({ ok }, index) => ok !== sorted[index - 1]?.ok);
  return changes.map(({ ok, at }) => ({ state: ok ? 'ANSWERED' : 'LOST', timeUs: at }));
}

function drawRow(node, changes) {
  const top = ROW_TOPS[node];
  return changes.flatMap(({ state, timeUs }, index) => {
    const left = toX(timeUs);
    const width = toX(changes[index + 1]?.timeUs ?? endUs) - left;
    if (width === 0) return [];
    const { label, fill, text } = STATES[state];
    return [
      `<rect x="${left}" y="${top}" width="${width.toFixed(1)}" height="${ROW_HEIGHT}" fill="${fill}"/>`,
      drawText(left + 8, top + 20, label, { fill: text }),
    ];
  });
}

function drawEvents() {
  const findPromotion = (node, afterUs) =>
    listStateChanges(node).find(({ state, timeUs }) => state === 'MASTER' && timeUs > afterUs).timeUs;
  const events = [
    [powerOff.timeUs, 'lb1 loses power'],
    [findPromotion('lb2', powerOff.timeUs), 'lb2 takes the VIP'],
    [powerOn.timeUs, 'lb1 starts again'],
    [findPromotion('lb1', powerOn.timeUs), 'lb1 takes it back'],
  ];
  return events.flatMap(([timeUs, text]) => [
    `<path d="M${toX(timeUs)} ${PLOT.top - 8}V${PLOT.bottom + 8}" stroke="${COLOURS.muted}" stroke-dasharray="3 3"/>`,
    drawText(toX(timeUs), PLOT.top - 14, text, { anchor: 'middle' }),
    drawText(toX(timeUs), PLOT.bottom + 26, `${((timeUs - powerOff.timeUs) / 1e6).toFixed(1)} s`, {
      fill: COLOURS.muted,
      anchor: 'middle',
    }),
  ]);
}

const elements = [
  `<rect x="0.5" y="0.5" width="${WIDTH - 1}" height="${HEIGHT - 1}" rx="6" fill="#ffffff" stroke="#d1d9e0"/>`,
  drawText(24, 36, 'A keepalived failover, recorded by lvslab', { weight: 'bold', size: 17 }),
  ...Object.entries(ROW_TOPS).map(([name, top]) => drawText(24, top + 20, name, { weight: 'bold' })),
  ...DIRECTORS.flatMap((node) => drawRow(node, listStateChanges(node))),
  ...drawRow('client', listResponseChanges()),
  ...drawEvents(),
];
const attributes = `xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" width="${WIDTH}" font-family="Helvetica, Arial, sans-serif"`;
writeFileSync(PICTURE, `<svg ${attributes}>\n<title>A keepalived failover</title>\n${elements.join('\n')}\n</svg>\n`);
