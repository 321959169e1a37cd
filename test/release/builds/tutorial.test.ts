import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, it } from 'vitest';
import { setUpLabSuite } from '../../support/docker.ts';

/** Stands in for the tutorial's lab, which the developer may have. */
const LAB = 'tutorial-first';
/** The first block starts and removes this lab, so it cannot run if the developer has it. */
const EXAMPLE_LAB = 'fnat-keepalived';
const runsFirstBlock = !inject('existingLabs').includes(EXAMPLE_LAB);

const folder = setUpLabSuite('tutorial', (name) => name === LAB);

/** Output that someone following the tutorial must see, in order. */
const EXPECTED_OUTPUT = [
  ...(runsFirstBlock ? [`${EXAMPLE_LAB} up`] : []),
  'VIP 192.168.100.100',
  'verified by vip.arp',
  'first up: 5 nodes',
  'I am rs',
  'TCP  192.168.100.100:80 rr',
  'first: ',
  'I am rs',
  'outage',
  'open connections may break',
  'valid (5 nodes',
  '0 failed',
  'first down',
];

/** Nodes can stall on a busy machine, so `test` retries and `measure` may be inconclusive. */
const STALL_TOLERANT_WRAPPER = `lab() {
  case $1 in
    test) command lab "$@" --retries 2 ;;
    measure) command lab "$@" || [ $? = 3 ] ;;
    *) command lab "$@" ;;
  esac
}
`;

it('all tutorial commands work when run in order', { timeout: 600_000 }, async () => {
  const text = readFileSync('docs/tutorial.md', 'utf8');
  const blocks = [...text.matchAll(/^```sh\n([\s\S]*?)^```/gm)].map(([, block]) => block);
  const commands = blocks
    .slice(runsFirstBlock ? 0 : 1)
    .join('')
    .replaceAll(/\bfirst\b/g, LAB);
  const home = join(folder, 'home');
  mkdirSync(home);
  const child = spawn('bash', ['-exc', STALL_TOLERANT_WRAPPER + commands], {
    env: { ...process.env, HOME: home, NO_COLOR: '1' },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)));
  const code = await new Promise((resolve) => child.once('close', resolve));
  expect(code, output).toBe(0);
  let offset = 0;
  for (const fragment of EXPECTED_OUTPUT) {
    const next = output.indexOf(fragment, offset);
    expect(next, `"${fragment}" in:\n${output.slice(offset)}`).toBeGreaterThanOrEqual(0);
    offset = next + fragment.length;
  }
});
