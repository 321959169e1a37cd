import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  type Edit,
  editFiles,
  INCLUDING_HAPROXY,
  INCLUDING_KEEPALIVED,
  SAVED_STATE,
  writeVersion,
} from '../../support/change.ts';
import { CLOCK_FLAGS, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import type { Files } from '../../support/own-files.ts';

const LAB = 'same-state';
const folder = setUpLabSuite(LAB, (lab) => lab.startsWith(LAB));

interface Case {
  readonly files: Files;
  readonly edit: Edit;
  /** Runs on the director, and prints the part of its state that the edit changes. */
  readonly command: string;
  readonly before: string;
  readonly after: string;
}

const CASES: Readonly<Record<string, Case>> = {
  'keepalived.conf': {
    files: INCLUDING_KEEPALIVED,
    edit: ['wrr', 'wlc'],
    command: 'ipvsadm -Sn',
    before: '-s wrr',
    after: '-s wlc',
  },
  'a file that keepalived includes': {
    files: INCLUDING_KEEPALIVED,
    edit: ['weight 1', 'weight 3'],
    command: 'ipvsadm -Sn',
    before: '-w 1',
    after: '-w 3',
  },
  'a map of HAProxy': {
    files: INCLUDING_HAPROXY,
    edit: ['before', 'after'],
    command: 'curl -sI 127.0.0.1',
    before: 'x-site: before',
    after: 'x-site: after',
  },
};

function getProgram(files: Files): { readonly program: string; readonly mainFile: string } {
  const [mainFile = ''] = Object.keys(files);
  return { program: mainFile.replace(/\..*/, ''), mainFile };
}

/** Writes the files and a lab file, whose path it returns. */
function writeLabFolder(path: string, files: Files, scenario?: readonly object[]): string {
  const { program, mainFile } = getProgram(files);
  const nodes = {
    client: { kind: 'client', lan: '10.0.0.48' },
    lb1: { kind: 'director', lan: '10.0.0.11', [program]: `./${mainFile}` },
  };
  const lab = { lab: LAB, segments: { lan: '10.0.0.0/24' }, nodes, scenario };
  writeVersion(path, { ...files, 'lab.yaml': JSON.stringify(lab) });
  return join(path, 'lab.yaml');
}

/** Writes a lab that reloads its director with the new files. */
function writeReloadLab(path: string, files: Files, newFiles: Files, options: object = {}): string {
  const { program, mainFile } = getProgram(files);
  writeVersion(join(path, 'next'), newFiles);
  const fault = { inject: `reload:lb1/${program}`, with: `./next/${mainFile}`, ...options };
  return writeLabFolder(path, files, [{ fault }]);
}

describe.each(Object.entries(CASES))('an edit of %s', (title, { files, edit, command, before, after }) => {
  const parent = join(folder, String(Object.keys(CASES).indexOf(title)));
  const newFiles = editFiles(files, edit);

  it('is applied by lab up', async ({ onTestFinished }) => {
    onTestFinished(async () => void (await runLab(['down', LAB])));
    await runLabOk(['up', writeLabFolder(join(parent, 'up'), files)]);
    const { stderr } = await runLabOk(['up', writeLabFolder(join(parent, 'up'), newFiles)]);
    expect(stderr).toContain(`lb1: reload ${getProgram(files).program}`);
    expect(stderr).not.toMatch(/restarting|recreate/);
    expect((await runLabOk(['exec', LAB, 'lb1', '--', 'sh', '-c', command])).stdout).toContain(after);
  });

  it('is applied by a fault, and undone by its recovery', async () => {
    const expectState = (matches: string) => [{ run: { on: 'lb1', command, matches } }];
    const expectations = { during: expectState(after), healed: expectState(before) };
    await runLabOk(['test', ...CLOCK_FLAGS, writeReloadLab(join(parent, 'fault'), files, newFiles, expectations)]);
  });
});

it('passes a reload that moves a service into a new included file', async () => {
  const service = INCLUDING_KEEPALIVED['keepalived.conf'] ?? '';
  const newFiles = {
    ...INCLUDING_KEEPALIVED,
    'keepalived.conf': 'include conf.d/*.conf\n',
    'conf.d/web.conf': service,
  };
  await runLabOk(['test', ...CLOCK_FLAGS, writeReloadLab(join(folder, 'moved'), INCLUDING_KEEPALIVED, newFiles)]);
});

it.each([
  ['refuses', 'instance other\n', /keepalived did not reload: it logged "Cannot change/],
  ['rejects', 'vrrp_instance VI {\n    interface eth0\n}\n', /keepalived rejects it: .*router id must be set/],
])('fails a reload that keepalived %s, although the table stays right', async (name, text, message) => {
  const newFiles = editFiles(INCLUDING_KEEPALIVED, ['virtual_server', `${text}$&`]);
  const { code, stdout } = await runLab([
    'test',
    '--verbose',
    ...CLOCK_FLAGS,
    writeReloadLab(join(folder, name), INCLUDING_KEEPALIVED, newFiles),
  ]);
  expect(stdout).toMatch(message);
  expect(code).toBe(1);
});

it('`lab up` notices that a saved server state overrides an edit', async ({ onTestFinished }) => {
  const files = editFiles(
    SAVED_STATE,
    ['scenario:', '  rs: { kind: realserver, lan: 10.0.0.21, serve: [8080/tcp, 8081/tcp] }\n$&'],
    [/.*10.0.0.22.*\n/g, ''],
  );
  const up = (version: Files) => runLabOk(['up', ...writeVersion(join(folder, 'up'), version), '--name', LAB]);
  const exec = (node: string, command: string) => runLabOk(['exec', LAB, node, '--', 'sh', '-c', command]);
  onTestFinished(async () => void (await runLab(['down', LAB])));
  await up(files);
  await exec('lb1', 'echo show servers state | nc -NU /run/admin > /run/state');
  const { stderr } = await up(editFiles(files, [':8080', ':8081']));
  expect(stderr).toContain('server 10.0.0.21:8081 of backend web is missing');
  expect((await exec('client', 'curl -s 10.0.0.11')).stdout).toContain('10.0.0.21:8081');
});
