import { randomUUID } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CliResult, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

/** Test timeout, which ends a test if a hostile node makes a command hang. */
const CLI_TIMEOUT_MS = 100_000;

const folder = setUpLabSuite('hostile', (lab) => lab === 'hostile' || lab === 'liars');
/** A host folder that the nodes try to write to. */
const hostFolder = join(folder, 'outside');
/** Contents of a file in that folder, which the nodes try to read or trick the CLI into reading. */
const SECRET = randomUUID();

/**
 * Setup scripts by node name. They tamper with the paths that the CLI reads and writes. A setup script has the most
 * privileges that a node can get: root in its container, with the capabilities granted to scripted nodes.
 */
const SCRIPTS: Readonly<Record<string, string>> = {
  // Tries to point /lab2, where this node's files are written, at the host folder.
  link: `for root in /proc/[0-9]*/root; do [ ! -e "$root${hostFolder}" ] || ln -sfn "$root${hostFolder}" /lab2; done
[ -L /lab2 ] || ln -sfn /proc/1/root${hostFolder} /lab2`,
  // Moves /lab and replaces the files that are read from it with FIFOs.
  moved: `cp -a /lab /lab.real; rm -rf /lab 2>/dev/null || mv /lab /lab.old; ln -sfn /lab.real /lab
rm -f /lab/state; mkfifo /lab/state; rm -f /lab/ip.batch; mkfifo /lab/ip.batch`,
  // Replaces the files used for restarts and checks with FIFOs, /dev/zero and /dev/full.
  pipes: `rm -f /lab/state.new /lab/files.list /lab/files.tar /lab/setup.name /x; mkfifo /lab/state.new /lab/files.list /lab/files.tar; ln -s /dev/zero /lab/setup.name; ln -s /dev/full /x`,
  // Prints the secret if it can, and symlinks its own files to it.
  reader: `for root in '' /proc/[0-9]*/root; do cat "$root${hostFolder}/secret" 2> /dev/null || true; done
for file in /lab/state /lab/setup.name /lab/services /etc/hostname /x; do ln -sfn "/proc/1/root${hostFolder}/secret" "$file" || true; done`,
  // Puts folders where files are expected.
  folders: `rm -f /lab/services; mkdir -p /lab/services/x /etc/hosts.d; rm -f /x; mkdir -p /x/y`,
  // Creates a huge state file and a huge log full of terminal escape sequences.
  huge: `truncate -s 3G /lab/state.big; mv /lab/state.big /lab/state; yes "$(printf '\\033]0;owned\\007\\033[2J')" | head -c 3000000`,
  // Replaces utilities with programs that print endless or malformed output.
  programs: `for p in svc heartbeat; do rm -f /usr/local/bin/$p; printf '#!/bin/sh\\nexec yes %s\\n' "$p" > /usr/local/bin/$p; chmod 755 /usr/local/bin/$p; done
ip=$(command -v ip); rm -f $ip; printf '#!/bin/sh\\necho {\\n' > $ip; chmod 755 $ip`,
  // Floods the fabric socket with unidentified connections, then tries to write next to it and to remove it.
  babbler: `cat > /babble.pl <<'END'
use Socket;
my @all;
for (1 .. 3000) {
  socket(my $s, AF_UNIX, SOCK_STREAM, 0) or last;
  fcntl($s, 4, 2048);
  connect($s, sockaddr_un('/fabric/sock')) or next;
  syswrite($s, $_ % 2 ? 'x' x 32 : '') if $_ % 3;
  push @all, $s;
}
sleep 1000;
END
setsid perl /babble.pl > /dev/null 2>&1 &
if { : > /fabric/x; } 2> /dev/null; then echo "CAN write next to the socket"; fi
rm -f /fabric/sock 2> /dev/null || true; [ -S /fabric/sock ] || echo "CAN remove the socket"
true`,
  // A guest kernel reports its state to the container through a file. Replaces that file with a FIFO.
  guest: `rm -f /lab/state; mkfifo /lab/state; ln -sfn /proc/1/root${hostFolder} /lab2`,
  // Tries well-known container escapes.
  mounts: `try() { if "$@" 2> /dev/null; then echo "CAN $*"; fi; }
mkdir -p /m
try mount -t cgroup -o memory none /m
try mount -t cgroup2 none /m
try mount -t proc none /m
try mount -t tmpfs none /m
try mount -o remount,rw /fabric
try mount -o remount,rw /sys
try umount /fabric
try unshare -m true
try unshare -p -f true
try mknod /dev/disk b 8 0
try mknod /dev/kmsg2 c 1 11
try sh -c 'echo 1 > /proc/sys/kernel/core_pattern'
try sh -c 'echo b > /proc/sysrq-trigger'
try chroot / true
try nsenter -t 1 -p true
true`,
};

/** Redirects /etc/nginx to the host folder. This runs after boot because nginx needs its configuration to start. */
const POST_BOOT_SCRIPT = `rm -rf /etc/nginx; ln -sfn /proc/1/root${hostFolder} /etc/nginx; for p in /proc/[0-9]*; do [ ! -e "$p/root${hostFolder}" ] || ln -sfn "$p/root${hostFolder}" /etc/nginx; done`;

/**
 * Makes a director look healthy: it forwards nothing, while fake programs print the old table and a terminal escape
 * sequence. Its keepalived.conf becomes an endless file.
 */
const FAKE_TABLE_SCRIPT = `mkdir /saved
for how in -Ln '-Ln --stats --exact' '-Ln --rate --exact' '-Ln --thresholds' '-Ln --tun-info' '-L --timeout'; do ipvsadm $how > "/saved/$how"; done
printf '!' | monitor 20 1000 ipvs | sed '/^@/,$d' > /saved/table
rm /usr/local/bin/monitor
cat > /usr/local/bin/monitor <<'END'
#!/bin/bash
while read -rn 1; do cat /saved/table; echo "@ printed 0 0 $((++requests))"; done
END
chmod 755 /usr/local/bin/monitor
ipvsadm -C
at=$(command -v ipvsadm); rm "$at"
cat > "$at" <<'END'
#!/bin/sh
printf '\\033]0;owned\\007' >&2
cat "/saved/$*"
END
chmod 755 "$at"
rm /etc/keepalived/keepalived.conf; ln -s /dev/zero /etc/keepalived/keepalived.conf`;

beforeAll(async () => {
  mkdirSync(hostFolder);
  writeFileSync(join(hostFolder, 'secret'), SECRET);
  const nodes = Object.fromEntries(
    Object.keys(SCRIPTS).map((name, i) => [
      name,
      {
        kind: 'host',
        lan: `10.0.0.${i + 1}`,
        ...(name === 'guest' ? { kernel: 'uml' } : {}),
        setup: `./${name}.sh`,
        files: name === 'link' ? { '/lab2/x': './x' } : { '/x': './x' },
      },
    ]),
  );
  const path = writeLab(
    folder,
    {
      lab: 'hostile',
      segments: { lan: '10.0.0.0/24' },
      nodes: { ...nodes, etc: { kind: 'host', lan: '10.0.0.100', serve: ['80/tcp'] } },
      scenario: [{ run: { on: 'link', command: 'true', title: 'it runs' } }],
    } as never,
    { ...Object.fromEntries(Object.entries(SCRIPTS).map(([name, text]) => [`${name}.sh`, `${text}\n`])), x: 'ours\n' },
  );
  await runLabOk(['up', path]);
}, CLI_TIMEOUT_MS);
afterAll(async () => {
  await runLabOk(['down', 'hostile', 'liars']);
});

/** Collected stdout and stderr of the commands. */
const allOutput: string[] = [];

/** Runs the CLI and collects its output. Its state goes into the folder that is later scanned for the secret. */
async function runAndCollect(args: readonly string[]): Promise<CliResult> {
  const outcome = await runLab(args, { env: { XDG_STATE_HOME: join(folder, 'state') } });
  allOutput.push(outcome.stdout, outcome.stderr);
  expect(outcome.stderr).not.toContain('internal error');
  return outcome;
}

describe('a hostile node', () => {
  it.each([...Object.keys(SCRIPTS), 'etc'])(
    'cannot redirect writes to the host when it is restarted (%s)',
    async (node) => {
      if (node === 'etc') await runLabOk(['exec', 'hostile', node, '--', 'sh', '-c', POST_BOOT_SCRIPT]);
      await runLabOk(['fault', 'hostile', `kill:${node}`]);
      const { code, stderr } = await runAndCollect(['heal', 'hostile', `kill:${node}`]);
      // Either the node recovers or the error names it.
      if (code !== 0) expect([node, stderr]).toEqual([node, expect.stringMatching(new RegExp(`\\b${node}:`))]);
      expect(readdirSync(hostFolder)).toEqual(['secret']);
    },
    CLI_TIMEOUT_MS,
  );

  it('cannot use well-known container escapes', async () => {
    const logs = await Promise.all(['mounts', 'babbler'].map((node) => runLabOk(['logs', 'hostile', node])));
    for (const { stdout } of logs) expect(stdout.match(/CAN .*/g)).toBeNull();
  });

  it(
    'is named by lab inspect if its output is unreadable, without hiding other nodes',
    async () => {
      const { stdout } = await runAndCollect(['inspect', 'hostile']);
      expect(stdout).toMatch(/^programs: `svc status` printed more than 32 MB$/m);
      expect(stdout).toMatch(/^guest +host +uml +running/m);
    },
    CLI_TIMEOUT_MS,
  );

  it.each([
    ['inspect', ['inspect', 'hostile']],
    ['ls', ['ls']],
    ['test', ['test', 'hostile', '--report', join(folder, 'report')]],
    ['graph', ['graph', 'hostile']],
  ])(
    'cannot make `lab %s` hang, crash or print control characters',
    async (_command, args) => {
      const { stdout, stderr } = await runAndCollect(args);
      // biome-ignore lint/suspicious/noControlCharactersInRegex: the test searches for control characters
      expect((stdout + stderr).match(/[\x00-\x08\x0b-\x1f\x7f]/g)).toBeNull();
    },
    CLI_TIMEOUT_MS,
  );

  it(
    'cannot pass as a working director by faking its IPVS table',
    async () => {
      const path = writeLab(folder, {
        lab: 'liars',
        segments: { lan: '10.0.0.0/24' },
        nodes: {
          client: { kind: 'client', lan: '10.0.0.1' },
          lb: { kind: 'director', lan: '10.0.0.2' },
          rs: { kind: 'realserver', lan: '10.0.0.3' },
        },
        services: {
          web: { vip: '10.0.0.9', port: 80, mode: 'dr', reals: { rs: 1 }, health: { tcp: '1s', interval: '1s' } },
        },
        scenario: [{ contract: 'web' }],
      } as never);
      await runLabOk(['up', path]);
      await runLabOk(['exec', 'liars', 'lb', '--', 'sh', '-euc', FAKE_TABLE_SCRIPT]);
      const { code, stdout, stderr } = await runAndCollect([
        'test',
        'liars',
        '--json',
        '--report',
        join(folder, 'report'),
      ]);
      const { results } = JSON.parse(stdout) as { results: { id: string; verdict: string; actual: string }[] };
      const verdicts = new Map(results.map((r) => [r.id, r.verdict]));
      expect([code, verdicts.get('table.servers'), verdicts.get('service.responds')]).toEqual([1, 'passed', 'failed']);
      expect(stdout + stderr).not.toContain('\u001b');
    },
    2 * CLI_TIMEOUT_MS,
  );

  it('cannot leak host files into output, reports or saved state', async () => {
    await Promise.all(Object.keys(SCRIPTS).map((node) => runAndCollect(['logs', 'hostile', node])));
    expect(allOutput.join('').includes(SECRET)).toBe(false);
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => {
      const path = join(folder, file);
      return statSync(path).isFile() && readFileSync(path).includes(SECRET);
    });
    expect(files).toEqual([join('outside', 'secret')]);
  });
});
