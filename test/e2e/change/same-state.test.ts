import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type Edit, editFiles, writeVersion } from '../../support/change.ts';
import { CLOCK_FLAGS, ONE_AT_A_TIME, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import type { Files } from '../../support/own-files.ts';

const LAB = 'same-state';
const folder = setUpLabSuite(LAB, (lab) => lab.startsWith(LAB));

const KEEPALIVED: Files = {
  'keepalived.conf': `virtual_server 10.0.0.100 80 {
    lb_algo wrr
    lb_kind DR
    protocol TCP
    include /etc/keepalived/servers.conf
}
`,
  'servers.conf': 'real_server 10.0.0.21 80 {\n    weight 1\n}\n',
};
const HAPROXY: Files = {
  'haproxy.cfg': `global
defaults
    mode http
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen web
    bind :80
    http-response set-header X-Site %[str(site),map(/etc/haproxy/names.map)]
    server web1 10.0.0.21:8080
`,
  'names.map': 'site before\n',
};

interface Case {
  readonly files: Files;
  readonly edit: Edit;
  /** Runs on the director, and prints the part of its state that the edit changes. */
  readonly command: string;
  readonly before: string;
  readonly after: string;
  /** How `--since` reports the difference between two fresh starts. */
  readonly difference: RegExp;
}

const CASES: Readonly<Record<string, Case>> = {
  'keepalived.conf': {
    files: KEEPALIVED,
    edit: ['wrr', 'wlc'],
    command: 'ipvsadm -Sn',
    before: '-s wrr',
    after: '-s wlc',
    difference: /virtual service .*wlc/,
  },
  'a file that keepalived includes': {
    files: KEEPALIVED,
    edit: ['weight 1', 'weight 3'],
    command: 'ipvsadm -Sn',
    before: '-w 1',
    after: '-w 3',
    difference: /real server .*weight 3/,
  },
  'a map of HAProxy': {
    files: HAPROXY,
    edit: ['before', 'after'],
    command: 'curl -sI 127.0.0.1',
    before: 'x-site: before',
    after: 'x-site: after',
    difference: /the response has "x-site/,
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

describe.each(Object.entries(CASES))('an edit of %s', (title, { files, edit, command, before, after, difference }) => {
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

  it('is applied by a rollout', { timeout: 300_000 }, async () => {
    writeLabFolder(join(parent, 'old'), files);
    const file = writeLabFolder(join(parent, 'new'), newFiles);
    const { stdout } = await runLabOk(['test', file, '--since', join(parent, 'old'), ...ONE_AT_A_TIME]);
    expect(stdout).toMatch(difference);
    expect(stdout).toMatch(/pass update lb1: reload .*\n.*pass compare.*\n.*pass roll back lb1.*\n.*pass compare/);
  });
});

it('passes a reload that moves a service into a new included file', async () => {
  const service = KEEPALIVED['keepalived.conf'] ?? '';
  const newFiles = { ...KEEPALIVED, 'keepalived.conf': 'include conf.d/*.conf\n', 'conf.d/web.conf': service };
  await runLabOk(['test', ...CLOCK_FLAGS, writeReloadLab(join(folder, 'moved'), KEEPALIVED, newFiles)]);
});

it.each([
  ['refuses', 'instance other\n', /keepalived did not reload: it logged "Cannot change/],
  ['rejects', 'vrrp_instance VI {\n    interface eth0\n}\n', /keepalived rejects it: .*router id must be set/],
])('fails a reload that keepalived %s, although the table stays right', async (name, text, message) => {
  const newFiles = editFiles(KEEPALIVED, ['virtual_server', `${text}$&`]);
  const { code, stdout } = await runLab([
    'test',
    ...CLOCK_FLAGS,
    writeReloadLab(join(folder, name), KEEPALIVED, newFiles),
  ]);
  expect(stdout).toMatch(message);
  expect(code).toBe(1);
});
