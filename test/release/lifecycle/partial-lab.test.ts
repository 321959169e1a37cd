import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CliResult, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';

const NAME = 'half';
const folder = setUpLabSuite('half', (lab) => lab === NAME);
const nodes = {
  client: { kind: 'client', lan: '10.0.0.9' },
  a: { kind: 'host', lan: '10.0.0.1' },
  b: { kind: 'host', lan: '10.0.0.2' },
};
const FILE = { lab: NAME, segments: { lan: '10.0.0.0/24' }, services: {}, vrrp: {}, scenario: [] };
const path = writeLab(folder, { ...FILE, nodes } as never);
afterAll(async () => {
  await runLab(['down', NAME]);
});

/** Asserts that no raw engine error leaks into the output, such as a container ID or an empty message after a colon. */
function expectNoRawEngineError(outcome: CliResult): void {
  const output = `${outcome.stdout}${outcome.stderr}`;
  expect(output).not.toMatch(/[0-9a-f]{12,}/);
  expect(output).not.toMatch(/HTTP code|engine returned status|No such container|internal error/i);
  expect(output).not.toMatch(/:\s*$/);
}

/** Ways to damage a running lab directly through the engine. */
const damageActions = {
  'node a removed': () => docker.getContainer(`lvslab.${NAME}.a`).remove({ force: true }),
  'node a killed': () => docker.getContainer(`lvslab.${NAME}.a`).kill(),
  'its fabric killed': () => docker.getContainer(`lvslab.${NAME}`).kill(),
  'its fabric removed': () => docker.getContainer(`lvslab.${NAME}`).remove({ force: true }),
} as const;
const EXEC = ['exec', NAME, 'a', '--', 'true'];
const LOGS = ['logs', NAME, 'a'];
const FAULT = ['fault', NAME, 'pause:a'];
const LIST_FAULTS = ['fault', NAME];
const CAPTURE = ['capture', '-c', '1', NAME, 'a:any'];
const CAPTURE_SEGMENT = ['capture', '-c', '1', NAME, 'lan'];

describe.each([
  [
    'node a removed',
    /node "a" of lab "half" (has no container|no longer exists)/,
    'the container of node a was removed',
    [EXEC, LOGS, FAULT, CAPTURE],
  ],
  [
    'node a killed',
    /node "a" of lab "half" (has exited|is not running)/,
    'node a is not running',
    [EXEC, FAULT, CAPTURE],
  ],
  [
    'its fabric killed',
    /fabric of lab "half" is not running/,
    'its fabric container has exited',
    [FAULT, LIST_FAULTS, CAPTURE_SEGMENT],
  ],
  [
    'its fabric removed',
    /its fabric container was removed/,
    'its fabric container was removed',
    [EXEC, LOGS, FAULT, LIST_FAULTS, CAPTURE_SEGMENT],
  ],
] as const)('a lab with %s', (damage, expected, inspectMessage, commands) => {
  beforeAll(async () => {
    await runLabOk(['up', path]);
    await damageActions[damage]();
  });
  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  it('is shown as broken by lab inspect, with a repair hint', async () => {
    const { stdout } = await runLabOk(['inspect', NAME]);
    expect(stdout).toMatch(new RegExp(`^BROKEN: ${inspectMessage}.*\\n {8}.*\`lab up (${path}|${NAME})\``, 'm'));
    const { broken } = JSON.parse((await runLabOk(['inspect', NAME, '--json'])).stdout) as {
      broken: { problem: string }[];
    };
    expect(broken[0]?.problem).toContain(inspectMessage);
  });

  it('gives a clear error in every affected command', async () => {
    for (const args of commands) {
      const outcome = await runLab(args);
      expect([args, outcome.code, outcome.stderr]).toEqual([
        args,
        expect.toSatisfy((code) => code === 2 || code === 3),
        expect.stringMatching(expected),
      ]);
      expectNoRawEngineError(outcome);
    }
  });

  it.skipIf(damage.includes('fabric'))('is rejected by lab test and lab measure', async () => {
    for (const args of [
      ['test', NAME],
      ['measure', NAME, '--fault', 'kill:a', '--runs', '1'],
    ]) {
      const outcome = await runLab(args);
      expect([outcome.code, outcome.stderr]).toEqual([
        2,
        expect.stringContaining('some nodes of lab "half" are not running: a'),
      ]);
      expectNoRawEngineError(outcome);
    }
  });

  it('is repaired by lab up', async () => {
    await runLabOk(['up', path]);
    await runLabOk(['exec', NAME, 'a', '--', 'ping', '-c', '1', '-W', '5', '10.0.0.2']);
    expect(JSON.parse((await runLabOk(['inspect', NAME, '--json'])).stdout)).toMatchObject({ broken: [] });
  });
});

/** Runs the CLI in a pseudo-terminal and returns its output. */
async function runInPty(args: readonly string[]): Promise<string> {
  const child = spawn('script', ['-qec', [process.execPath, resolve('bin/lab'), ...args].join(' '), '/dev/null']);
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString('latin1');
  });
  await new Promise((done) => child.once('close', done));
  return output;
}

describe('a node that writes control characters', () => {
  const ESCAPES = '\\033]0;title\\007 \\033[2J \\033[31mred \\302\\233';
  beforeAll(async () => {
    const noisyNodes = { ...nodes, a: { ...nodes.a, setup: './shout.sh' } };
    await runLabOk([
      'up',
      writeLab(`${folder}/shout`, { ...FILE, nodes: noisyNodes } as never, {
        'shout.sh': `printf 'mark ${ESCAPES}\\n'\n`,
      }),
    ]);
  });
  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  it('lab logs escapes them on a terminal, but not in a pipe or with --raw', async () => {
    const terminalOutput = await runInPty(['logs', NAME, 'a']);
    expect(terminalOutput).toContain('mark \\x1b]0;title\\x07 \\x1b[2J \\x1b[31mred \\x9b');
    expect(terminalOutput).not.toContain('\x1b');
    const raw = 'mark \x1b]0;title\x07 \x1b[2J \x1b[31mred \xc2\x9b';
    expect(await runInPty(['logs', NAME, 'a', '--raw'])).toContain(raw);
    expect((await runLabOk(['logs', NAME, 'a'])).stdout).toContain('mark \x1b]0;title\x07');
  });

  it('lab exec passes them through', async () => {
    const { stdout } = await runLabOk(['exec', NAME, 'a', '--', 'printf', '\\033[31mred']);
    expect(stdout).toBe('\x1b[31mred');
  });

  it('lab up escapes them in the output of a failed node', async () => {
    const failingNodes = { ...nodes, a: { ...nodes.a, setup: './fail.sh' } };
    const failingLab = writeLab(`${folder}/fail`, { ...FILE, nodes: failingNodes } as never, {
      'fail.sh': `printf 'mark ${ESCAPES}\\n'\nfalse\n`,
    });
    const { code, stderr } = await runLab(['up', failingLab, '--recreate']);
    expect([code, stderr]).toEqual([1, expect.stringContaining('mark \\x1b]0;title\\x07')]);
    expect(stderr).not.toContain('\x1b');
  });
});

describe('a node whose container was restarted externally', () => {
  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  it('is reconnected by `lab up`', async () => {
    await runLabOk(['up', path]);
    await docker.getContainer(`lvslab.${NAME}.a`).restart({ t: 1 });
    expect((await runLabOk(['up', path])).stderr).not.toContain('unchanged');
    expect((await runLabOk(['exec', NAME, 'a', '--', 'ip', '-br', 'addr'])).stdout).toContain('10.0.0.1/24');
    expect((await runLabOk(['up', path])).stderr).toContain('unchanged');
  });
});
