import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { buildNodeFiles } from '../../../src/cluster/provision/files.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import { ok } from '../../../src/core/errors/result.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { shellCommand, userShellCommand } from '../../../src/core/util/shell.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

/** A lab file with placeholders for every user-controlled string. */
const LAB_TEMPLATE = `lab: NAME
segments: { NAMEseg: [10.0.0.0/24, "fd00::/64"], NAMEwire: none }
nodes:
  NAMEc: { kind: client, NAMEseg: [10.0.0.9, "fd00::9"], setup: PATH, serve: [80/tcp, 53/udp], routes: { 10.9.0.0/16: 10.0.0.1 } }
  NAMElb:
    kind: director
    NAMEseg: [10.0.0.1, "fd00::1"]
    NAMEwire: none
    lips: [10.0.0.11]
    devices: { NAMEdev: { bond: 1, over: NAMEwire, address: 10.8.0.1/24 } }
    sysctls: { net.ipv4.NAME: VALUE }
    setup: PATH
    files: { PLACE: PATH }
  NAMErs: { kind: realserver, NAMEseg: 10.0.0.2, setup: PATH }
services:
  NAMEweb:
    { vip: 10.0.0.100, port: 80, mode: fnat, reals: { NAMErs: 1 }, quorum: { weight: 1, up: COMMAND, down: COMMAND },
      health: { misc: COMMAND, interval: 1s } }
vrrp:
  NAMEV: { on: NAMEseg, id: 1, priorities: { NAMElb: 100 }, addresses: [NAMEweb], track: [{ script: COMMAND }] }
`;

type Substitutions = Readonly<Record<'NAME' | 'PATH' | 'PLACE' | 'COMMAND' | 'VALUE', string>>;

function labFromTemplate(substitutions: Substitutions): Lab {
  const substitute = (input: unknown): unknown => {
    if (typeof input === 'string')
      return Object.entries(substitutions).reduce(
        (text, [placeholder, replacement]) => text.replaceAll(placeholder, () => replacement),
        input,
      );
    if (Array.isArray(input)) return input.map(substitute);
    if (input === null || typeof input !== 'object') return input;
    return Object.fromEntries(Object.entries(input).map(([key, value]) => [substitute(key), substitute(value)]));
  };
  const source = parseLabSource('lab.yaml', Buffer.from(stringify(substitute(parse(LAB_TEMPLATE)))));
  const parsed = source.ok ? resolveLab(source.value, () => ok({ bytes: Buffer.from('x'), mode: 0o644 })) : source;
  if (!parsed.ok) throw new Error(parsed.error.map((d) => d.message).join('\n'));
  return parsed.value;
}

/** Files whose contents the scripts in images/node/lib treat as commands and arguments. */
const COMMAND_FILES = ['/lab/modules', '/lab/offload', '/lab/checks', '/lab/guest'];

/** Returns the generated files that a shell interprets. User commands are separate files in a subfolder. */
function shellInputs(lab: Lab): readonly (readonly [string, string])[] {
  return lab.nodes.flatMap((node) =>
    Object.values(kernels).flatMap((kernel) =>
      Object.entries(buildNodeFiles(lab, node, kernel))
        .filter(([path]) => COMMAND_FILES.includes(path) || (path.endsWith('.sh') && dirname(path) === '/lab'))
        .map(([path, file]) => [path, typeof file === 'string' ? file : file.base64] as const),
    ),
  );
}

describe('shell scripts', () => {
  const harmless = { NAME: 'a', PATH: './a.sh', PLACE: '/a', COMMAND: 'true', VALUE: '1' };

  it.each([
    "it's.sh",
    'p(1).sh',
    '$(touch /tmp/x).sh',
    '`reboot`.sh',
    '; exit 1 #.sh',
    'a"b\\.sh',
    '&& two words.sh',
    '-n',
    'new\nline.sh',
  ])('are unaffected by names in the lab file: %s', (name) => {
    const line = name.replaceAll('\n', ' ');
    const hostile = { NAME: 'b', PATH: name, PLACE: `/${line}`, COMMAND: name, VALUE: line };
    const before = shellInputs(labFromTemplate(harmless));
    const after = shellInputs(labFromTemplate(hostile));
    expect(new Set(before.map(([path]) => path))).toEqual(new Set([...COMMAND_FILES, '/lab/setup.sh']));
    expect(after).toEqual(before);
  });

  it('take strings as arguments, and interpolating one is a compile error', () => {
    const name = String(Math.random());
    const seconds = 5;
    expect(shellCommand(`ping -w ${seconds} "$1"`, name)).toEqual(['sh', '-ec', 'ping -w 5 "$1"', 'sh', name]);
    // @ts-expect-error strings must not be interpolated into a script
    shellCommand(`ping ${name}`);
    // @ts-expect-error a script must not be built at run time
    shellCommand(name);
  });

  it('in the images match the ones that are called', () => {
    const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((f) => f.endsWith('.ts'));
    const called = sources.flatMap((f) =>
      [...readFileSync(join('src', f), 'utf8').matchAll(/\bscriptCommand\(\s*'([^']+)'/g)].map(
        ([, name]) => name ?? '',
      ),
    );
    // boot.sh executes the script for the kernel named in /lab/kernel.
    const booted = Object.values(kernels)
      .filter((k) => k.isGuest)
      .map((k) => k.name);
    // The node's init process runs two scripts, and scripts call other scripts.
    const scripts = [
      'images/node/lib',
      'images/dpvs-runtime/lib',
      'images/dpvs-machine/lib',
      'images/qemu/lib',
      'images/frr/lib',
      'images/machine/lib',
    ].flatMap((folder) => readdirSync(folder).map((f) => `${folder}/${f}`));
    const calledInImage = [
      'images/node/src/nodectl/nodectl.h',
      'images/node/src/features/features.c',
      'images/node/src/features/guest-watch.c',
      'images/node/Dockerfile',
      'images/dpvs-machine/units/dpvs.service',
      'images/machine/Dockerfile',
      'images/machine/etc/apt/apt.conf.d/90lab',
      ...scripts,
    ].flatMap((f) =>
      [...readFileSync(f, 'utf8').matchAll(/(?:\$lib|\/lib\/lab|\$\{0%\/\*\})\/([\w-]+)\.sh/g)].map(
        ([, name]) => name ?? '',
      ),
    );
    const existing = scripts.filter((f) => f.endsWith('.sh')).map((f) => basename(f, '.sh'));
    expect([...new Set([...called, ...booted, ...calledInImage])].sort()).toEqual(existing.sort());
  });

  it('are passed to `sh -c` in only one module', () => {
    const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((f) => f.endsWith('.ts'));
    const shellCallers = sources.filter((f) => /'(ba|da)?sh',\s*'-\w*c'/.test(readFileSync(join('src', f), 'utf8')));
    // script-format.ts repeats how keepalived runs a command of the user.
    expect(shellCallers.sort()).toEqual(['core/util/shell.ts', 'programs/keepalived/script-format.ts']);
  });
});

it('a lab file command does not block on stdin', async () => {
  const [program = '', ...args] = userShellCommand('cat && exit 7');
  const child = spawn(program, args); // its stdin stays open
  expect(await once(child, 'close')).toEqual([7, null]);
});
