/** Runs the text that lvslab writes for a shell in the shell that gets it. A node's /bin/sh is dash. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { writeSshPrograms } from '../../../src/app/ansible/ssh.ts';
import { getDirectors, getService } from '../../../src/core/model/lookup.ts';
import { quoteArgument } from '../../../src/core/util/shell.ts';
import { listStateCommands } from '../../../src/deploy/machines/restore-script.ts';
import { formatUpCommand } from '../../../src/deploy/observe.ts';
import { formatCurlCommand } from '../../../src/verify/actions/requests.ts';
import { listNodeSuspects } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance } from '../../support/keepalived-configs.ts';
import { oneServerLab } from '../../support/lab-fixtures.ts';
import { AWKWARD_TEXT, createTestFolder, runInShell } from '../../support/shells.ts';

const lab = oneServerLab('');
const WORDS = [AWKWARD_TEXT, ...' \'"\\$`*?!%~#&|;<>(){}\t\r\n', '', 'a\nb', '[fd00::1]:80', '{a,b}', 'a+b=c'];

const isInstalled = (program: string) => !spawnSync(program, ['--version']).error;

describe.each(['dash', 'bash', 'zsh'].filter(isInstalled))('%s', (shell) => {
  it('reads a quoted word as it was', () => {
    const { calls } = runInShell([shell], `record ${WORDS.map(quoteArgument).join(' ')}`, ['record']);
    expect(calls).toEqual([WORDS]);
  });

  it('runs the command that reproduces a request', () => {
    const request = { path: '/$HOME/`pwd`/!a', headers: { cookie: AWKWARD_TEXT } };
    const service = { ...getService(lab, 'web'), hasCustomServers: true, request } as const;
    const { calls } = runInShell([shell], formatCurlCommand(service, { count: 1, timeoutMs: 500 }), ['curl']);
    expect(calls[0]).toEqual(
      expect.arrayContaining([`cookie: ${AWKWARD_TEXT}`, `http://10.0.0.100:80${request.path}`]),
    );
  });

  it('runs the hint that restarts a lab', () => {
    const command = formatUpCommand({ name: lab.lab, lab: { ...lab, from: AWKWARD_TEXT } });
    expect(runInShell([shell], command, ['lab']).calls).toEqual([['up', AWKWARD_TEXT]]);
  });
});

it('dash loads the ipvsadm rules beside a keepalived.conf', () => {
  const rules = '-A -t 10.0.0.100:80 -s sh -b sh-port,sh-fallback\n-a -t 10.0.0.100:80 -r 10.0.0.21:80 -g\n';
  const imported = importFixture({ 'keepalived.conf': renderInstance(100), 'ipvsadm.rules': rules });
  const [director] = getDirectors(imported.lab);
  const { calls } = runInShell(['dash', '-eu'], director?.preparation?.at(-1) ?? '', ['ipvsadm']);
  expect(calls[1]).toContain('--sched-flags=sh-port,sh-fallback');
});

it('bash restores the accounts and daemons of a blank node', () => {
  const files = [JSON.stringify({ changed: [], deleted: [] })];
  const initial = { links: ['[]'], files };
  const state = { ...initial, shadow: ['joe:$6$a$b'], daemons: [`/\tdaemon\t${AWKWARD_TEXT}\t\ta\rb`] };
  const { calls } = runInShell(['bash', '-e'], listStateCommands(initial, state).join('\n'), ['usermod', 'setsid']);
  expect(calls).toEqual([
    ['-p', '$6$a$b', 'joe'],
    ['-f', 'daemon', AWKWARD_TEXT, '', 'a\nb'],
  ]);
});

it.each([
  ['-i eth1 ', true],
  ['-i eth1 -p tcp ', false],
])('a rule that drops %j closes its chain, so that no fix removes it: %s', (match, isFinal) => {
  const sections = { iptables: `*filter\n[1:60] -A INPUT ${match}-j DROP` };
  const output = new Proxy(sections, { get: (target, key) => Reflect.get(target, key) ?? '' });
  const suspects = listNodeSuspects(lab, { node: 'rs', differences: [], output } as unknown as NodeSnapshot);
  expect(suspects.some(({ chain }) => chain)).toBe(isFinal);
});

describe('dash puts back a rule that the diagnosis has removed', () => {
  const undoRule = (sections: Partial<NodeSnapshot['output']>) => {
    const output = new Proxy(sections, { get: (target, key) => Reflect.get(target, key) ?? '' });
    const suspects = listNodeSuspects(lab, { node: 'rs', differences: [], output } as NodeSnapshot);
    const undo = suspects.find(({ cause }) => cause === 'firewall')?.correction?.undo ?? '';
    return runInShell(['dash'], undo, ['iptables', 'nft']).calls.flat();
  };

  it('of iptables', () => {
    const comment = AWKWARD_TEXT.replaceAll(/["'\\]/g, '\\$&');
    const iptables = `*filter\n[1:60] -A INPUT -m comment --comment "${comment}" -j DROP`;
    expect(undoRule({ iptables })).toContain(AWKWARD_TEXT);
  });

  it('of nftables', () => {
    const rule = 'counter packets 1 bytes 60 drop comment "it\'s $HOME"';
    const nftables = `table inet own { # handle 1\n\tchain input { # handle 1\n\t\t${rule} # handle 2\n\t}\n}\n`;
    expect(undoRule({ nftables })).toEqual([`replace rule inet own input handle 2 ${rule}`]);
  });
});

describe('the ssh programs in a folder with an awkward name', () => {
  const writePrograms = () => {
    const folder = join(createTestFolder(), AWKWARD_TEXT);
    writeSshPrograms({ ...lab, nodes: lab.nodes.map((node) => ({ ...node, isBlank: true })) }, folder);
    return folder;
  };

  /** Replaces one of the programs, runs another, and returns what the first has got. */
  const readArguments = (replaced: string, program: string, args: readonly string[], shell = '/bin/sh') => {
    const folder = writePrograms();
    writeFileSync(join(folder, replaced), '#!/bin/sh\necho "$@" > "$0.arguments"\n');
    spawnSync(join(folder, program), args, { env: { ...process.env, SHELL: shell } });
    return readFileSync(join(folder, `${replaced}.arguments`), 'utf8');
  };

  it.runIf(isInstalled('ssh')).each(['/bin/sh', '/bin/bash'])('start the proxy through %s', (shell) => {
    expect(readArguments('proxy', 'ssh', ['lb'], shell)).toBe('lb root\n');
  });

  it.runIf(isInstalled('rsync'))('make rsync start their ssh', () => {
    expect(readArguments('ssh', 'rsync', ['lb:/a'])).toMatch(/^lb rsync --server/);
  });
});
