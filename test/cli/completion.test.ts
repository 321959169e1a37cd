import { execFile, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LABEL } from '../../src/core/model/docker-labels.ts';
import { packLab } from '../../src/runtime/engine/labels.ts';
import { fnatLab } from '../support/lab-fixtures.ts';
import { runLab, runLabOk } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-completion-'));
const NO_ENGINE = { DOCKER_HOST: 'tcp://127.0.0.1:1' };
let engine: Server;
let env: Record<string, string>;

/** Fakes an engine with two running labs: `mine`, and one with shell metacharacters in its name. */
function createFakeEngine(): Server {
  const fixture = fnatLab();
  const containers = ['mine', 'evil$(id)\u001b[2J'].map((name) => ({
    Names: [`/lvslab.${name}`],
    Labels: { [LABEL.lab]: name, [LABEL.definition]: packLab({ ...fixture, name }) },
  }));
  return createServer((_request, response) => response.end(JSON.stringify(containers)));
}

beforeAll(async () => {
  mkdirSync(join(folder, 'bin'));
  writeFileSync(join(folder, 'bin', 'lab'), `#!/bin/sh\nexec "${process.execPath}" "${resolve('bin/lab')}" "$@"\n`);
  chmodSync(join(folder, 'bin', 'lab'), 0o755);
  engine = createFakeEngine();
  const socket = join(folder, 'engine.sock');
  await new Promise<void>((ready) => engine.listen(socket, ready));
  env = {
    PATH: `${join(folder, 'bin')}:${process.env['PATH']}`,
    DOCKER_HOST: `unix://${socket}`,
    HOME: folder,
    LAB_COMPLETION_MS: '20000',
  };
  for (const shell of ['bash', 'fish', 'zsh'])
    writeFileSync(join(folder, `lab.${shell}`), (await runLabOk(['completion', shell])).stdout);
});
afterAll(() => {
  engine.close();
  rmSync(folder, { recursive: true, force: true });
});

/** Runs `lab __complete` and returns the kind of completion and the candidates. */
async function requestCompletions(words: readonly string[], environment: Record<string, string> = env) {
  const { code, stdout, stderr } = await runLab(['__complete', ...words], { env: environment });
  expect([code, stderr]).toEqual([0, '']);
  const [kind, ...lines] = stdout.trimEnd().split('\n');
  return { mode: kind, words: lines.map((line) => line.split('\t')[0]) };
}

describe('lab __complete', () => {
  it('offers running labs, nodes, faults and programs, but no names with shell metacharacters', async () => {
    expect(await requestCompletions(['exec', ''])).toEqual({ mode: 'words', words: ['mine'] });
    expect((await requestCompletions(['exec', 'mine', 'lb'])).words).toEqual(['lb1', 'lb2']);
    expect(await requestCompletions(['fault', 'mine', 'ki'])).toEqual({ mode: 'parts', words: ['kill:'] });
    expect((await requestCompletions(['fault', 'mine', 'kill:lb1'])).words).toEqual([
      'kill:lb1',
      'kill:lb1/keepalived',
    ]);
    expect((await requestCompletions(['exec', 'mine', 'rs1', '--', 'svc', 'stop', ''])).words).toContain('nginx');
    expect((await requestCompletions(['test', 'mi'])).words).toEqual(['mine']);
    expect((await requestCompletions(['down', 'mine', ''])).words).toEqual([]);
  });

  it('silently falls back to offline candidates without an engine', async () => {
    expect(await requestCompletions(['exec', ''], NO_ENGINE)).toEqual({ mode: 'words', words: [] });
    expect((await requestCompletions(['graph', 'dr-one'], NO_ENGINE)).words).toEqual(['dr-one-arm']);
    expect((await requestCompletions(['measure', 'fnat-keepalived', '--fault=kill:lb1/'], NO_ENGINE)).words).toEqual([
      '--fault=kill:lb1/keepalived',
    ]);
    expect(await requestCompletions(['exec', ''], { DOCKER_HOST: 'no address' })).toEqual({ mode: 'words', words: [] });
    expect(await requestCompletions(['measure', 'no-such-lab', '--fault', ''], NO_ENGINE)).toEqual({
      mode: 'words',
      words: [],
    });
    expect((await requestCompletions(['report', 'open', ''], NO_ENGINE)).mode).toBe('folders');
  });
});

/** Runs a shell and returns its output lines. Asynchronous so that the fake engine can respond. */
async function runShell(name: string, ...args: readonly string[]): Promise<readonly string[]> {
  const { stdout } = await promisify(execFile)(name, args, { env: { ...process.env, ...env } });
  return stdout.split('\n').filter((line) => line !== '');
}

/** Tests for a shell are skipped if it is not installed. */
const isInstalled = (shell: string) => spawnSync(shell, ['-c', 'true']).status === 0;

describe.runIf(isInstalled('bash'))('bash', () => {
  it.each([
    ['lab te', ['test']],
    ['lab up fnat-k', ['fnat-keepalived', 'fnat-keepalived-two-arm']],
    ['lab fault mine kil', ['kill:']],
    ['lab fault mine kill:lb1', ['lb1', 'lb1/keepalived']],
    ['lab measure mine --fault=kill:lb1/', ['lb1/keepalived']],
    ['lab test --driver=b', ['both']],
    ['lab report open test/un', ['test/unit']],
    ['lab nope ', []],
  ])('completes `%s`', async (line, expected) => {
    const script = `source ${folder}/lab.bash; compopt() { :; }
      COMP_LINE=$1; COMP_POINT=\${#1}; _lab; printf '%s\\n' "\${COMPREPLY[@]}"`;
    expect(await runShell('bash', '--norc', '-c', script, 'bash', line)).toEqual(expected);
  });

  it('installs completion idempotently and removes it with --uninstall', async () => {
    const rc = join(folder, '.bashrc');
    const run = (...extraArgs: string[]) =>
      runLab(['completion', 'install', '--shell', 'bash', ...extraArgs], {
        env: { ...env, XDG_DATA_HOME: join(folder, "d'a") },
      });
    writeFileSync(rc, 'alias x=y');
    expect((await run()).stdout).toContain(`updated ${rc} to load it`);
    const afterFirstInstall = readFileSync(rc, 'utf8');
    expect((await run()).stdout).toContain(`${rc} already loads it`);
    expect(readFileSync(rc, 'utf8')).toBe(afterFirstInstall);
    expect(await runShell('bash', '--norc', '-c', `source ${rc}; complete -p lab`)).toEqual(['complete -F _lab lab']);
    expect((await run('--uninstall')).stdout).toContain(`removed the completion lines from ${rc}`);
    expect(readFileSync(rc, 'utf8')).toBe('alias x=y\n');
    expect(existsSync(join(folder, "d'a", 'lvslab', 'lab.bash'))).toBe(false);
    expect((await run('--uninstall')).stdout).toBe('completion is not installed\n');
  });
});

describe.runIf(isInstalled('fish'))('fish', () => {
  it('completes commands, choices and faults', async () => {
    const script = `source ${folder}/lab.fish; complete -C $argv[1]`;
    const complete = async (line: string) =>
      (await runShell('fish', '-N', '-c', script, line)).map((word) => word.split('\t')[0]);
    expect(await complete('lab te')).toEqual(['test']);
    expect(await complete('lab test --driver ')).toEqual(['both', 'dpvs', 'ipvs']);
    expect(await complete('lab fault mine kill:lb1/')).toEqual(['kill:lb1/keepalived']);
  });
});

describe.runIf(isInstalled('zsh'))('zsh', () => {
  it('completes commands, choices and faults', async () => {
    const script = `compdef() { : }; source ${folder}/lab.zsh; compadd() { print -rl -- $values }
      words=("$@"); CURRENT=$#words; PREFIX=$words[-1]; _lab`;
    const complete = (...words: string[]) => runShell('zsh', '-f', '-c', script, 'zsh', 'lab', ...words);
    expect(await complete('te')).toEqual(['test']);
    expect(await complete('test', '--driver', '')).toEqual(['ipvs', 'dpvs', 'both']);
    expect(await complete('fault', 'mine', 'kill:lb1/')).toEqual(['kill:lb1/keepalived']);
  });
});

it('install rejects an unsupported shell', async () => {
  const result = await runLab(['completion', 'install'], { env: { ...NO_ENGINE, SHELL: '/bin/tcsh' } });
  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('completion is not available for tcsh') });
});
