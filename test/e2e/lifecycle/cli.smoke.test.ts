import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readFnatLabFile, runLab, runLabOk, spawnLab, writeLab } from '../../support/cli.ts';
import { docker, dockerExec, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('slice', (lab) => lab === 'slice');
afterAll(async () => {
  await runLab(['down', 'slice']);
});

describe('a running lab', () => {
  const fromRootFolder = { cwd: '/' };
  beforeAll(async () => {
    const path = writeLab(folder, { ...readFnatLabFile(), lab: 'slice', scenario: [{ contract: 'web' }] });
    await runLabOk(['up', path]);
    // From here on the lab runs without its file, and commands run from another folder.
    rmSync(dirname(path), { recursive: true });
  });

  it('copies a file into a guest and back, and keeps the destination if the source is missing', async () => {
    const [original, copy] = [join(folder, 'original'), join(folder, 'copy')];
    writeFileSync(original, randomBytes(300_000));
    await runLabOk(['cp', 'slice', original, 'lb1:/tmp']);
    await runLabOk(['cp', 'slice', 'lb1:/tmp/original', copy]);
    expect((await runLab(['cp', 'slice', 'lb1:/tmp/missing', copy])).code).toBe(2);
    expect(readFileSync(copy).equals(readFileSync(original))).toBe(true);
  });

  it('maps guest stubs below the randomized stack range of the host (images/node/src/preload/umlstub.c)', async () => {
    const { stdout } = await dockerExec('lvslab.slice.lb1', ['sh', '-c', 'cat /proc/[0-9]*/maps 2>/dev/null; true']);
    const stubs = stdout.split('\n').filter((line) => /^7[\da-f]{11}-.* r-xs .*\/dev\/shm\//.test(line));
    expect(stubs.some((line) => line.startsWith('7dff'))).toBe(true);
    expect(stubs.filter((line) => line >= '7e00')).toEqual([]);
  });

  it('responds in the format used by the tutorial', async () => {
    const { stdout } = await runLabOk(
      ['exec', 'slice', 'client', '--', 'curl', '-s', 'http://192.168.100.254'],
      fromRootFolder,
    );
    expect(stdout).toMatch(
      /^Your ip:port : 192\.168\.100\.20[01]:\d+\nI am rs[12], asked at 192\.168\.100\.[23]:80\n$/,
    );
  });

  it('runs commands in the guest kernel of the director', async () => {
    const { stdout } = await runLabOk(['exec', 'slice', 'lb1', '--', 'ipvsadm', '-Ln'], fromRootFolder);
    expect(stdout).toMatch(/TCP {2}192\.168\.100\.254:80 rr\n\s+-> 192\.168\.100\.2:80\s+Masq\s+100/);
  });

  it.each(['lb1', 'rs1'])('passes exit codes, streams and signals through for %s', async (node) => {
    const run = (command: string, input?: Buffer) =>
      runLab(
        ['exec', '-i', 'slice', node, '--', 'sh', '-c', command],
        input ? { input, ...fromRootFolder } : fromRootFolder,
      );
    expect((await runLabOk(['exec', 'slice', 'client', '--', 'cat'], { input: 'unread' })).stdout).toBe('');
    expect(await run('echo out; echo err >&2; exit 7')).toMatchObject({ code: 7, stdout: 'out\n', stderr: 'err\n' });
    expect(await run('kill -9 $$')).toMatchObject({ code: 137 });
    expect(await run('kill -TERM $$')).toMatchObject({ code: 143 });
    expect(await runLab(['exec', 'slice', node, '--', 'nonesuch'])).toMatchObject({
      code: 127,
      stderr: 'nonesuch: command not found\n',
    });
    expect(await runLab(['exec', 'slice', node, '--', '/etc'])).toMatchObject({ code: 126 });
    const manyArgs = Array.from({ length: 5000 }, () => 'a');
    expect(await runLab(['exec', 'slice', node, '--', 'sh', '-c', 'echo $#', 'sh', ...manyArgs])).toMatchObject({
      stdout: '5000\n',
    });
    const blob = randomBytes(3_000_000).toString('hex');
    expect((await run('cat', Buffer.from(blob))).stdout === blob).toBe(true);
    const { child, done } = spawnLab([
      'exec',
      'slice',
      node,
      '--',
      'sh',
      '-c',
      'trap "echo caught; exit 42" INT; echo ready; while :; do sleep 0.05; done',
    ]);
    await new Promise<void>((resolve) => child.stdout?.once('data', () => resolve()));
    child.kill('SIGINT');
    expect(await done).toMatchObject({ code: 42, stdout: 'ready\ncaught\n' });
    // Like Ctrl-C in a terminal, the signal also reaches the child that the shell is waiting for.
    const waiting = spawnLab(['exec', 'slice', node, '--', 'sh', '-c', 'echo ready; sleep 300; true']);
    await new Promise<void>((resolve) => waiting.child.stdout?.once('data', () => resolve()));
    waiting.child.kill('SIGINT');
    expect(await waiting.done).toMatchObject({ code: 130, stdout: 'ready\n' });
  });

  it('gives a shell the size of the terminal, and returns its exit code', () => {
    const command = 'stty rows 33 cols 101; bin/lab shell slice client';
    const input = 'until [ "$(stty size)" = "33 101" ]; do sleep 0.1; done; exit 7\n';
    const { status, stdout } = spawnSync('script', ['-qec', command, '/dev/null'], { input, timeout: 60_000 });
    expect(status, String(stdout)).toBe(7);
  });

  it('is shown by inspect, ls and logs', async () => {
    const view = JSON.parse((await runLabOk(['inspect', 'slice', '--json'], fromRootFolder)).stdout) as {
      nodes: { name: string; masterOf: string[]; programs: string[] }[];
    };
    expect(view.nodes.filter((n) => n.masterOf.includes('web'))).toHaveLength(1);
    expect(view.nodes.find((n) => n.name === 'rs1')?.programs).toEqual([expect.stringMatching(/^nginx running/)]);
    const { stdout } = await runLabOk(['inspect', 'slice'], fromRootFolder);
    expect(stdout).toContain('is master of web');
    expect(stdout).toMatch(/^VI_1 \(id 123 on lan\): lb[12] sends adverts, priority (100|80)$/m);
    expect(JSON.parse((await runLabOk(['ls', '--json'])).stdout)).toContainEqual(
      expect.objectContaining({ name: 'slice', state: 'running' }),
    );
    expect((await runLabOk(['logs', 'slice', 'lb1'])).stdout).toContain('keepalived: ');
    expect((await runLabOk(['logs', 'slice', '--tail', '5'])).stdout).toMatch(/^rs1 {4}\| /m);
  });

  it('captures packets as text or pcap, on a segment or inside a guest', async () => {
    const sendRequest = () => runLab(['exec', 'slice', 'client', '--', 'curl', '-s', 'http://192.168.100.254']);
    const captureRequest = async (args: readonly string[]) => {
      const { child, done } = spawnLab(['capture', ...args]);
      await new Promise<void>((resolve) =>
        child.stderr?.on('data', (chunk: Buffer) => chunk.toString().includes('listening on') && resolve()),
      );
      await sendRequest();
      return done;
    };
    for (const target of ['lan', 'client:eth0', 'lb1:any'])
      expect(await captureRequest(['-c', '1', 'slice', target, 'tcp', 'port', '80'])).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/IP 192\.168\.100\.\d+\.\d+ > 192\.168\.100\.\d+\.80|\.80 > /),
      });
    const file = join(folder, 'client.pcap');
    expect((await captureRequest(['-c', '3', '-w', file, 'slice', 'client:lan', 'tcp'])).code).toBe(0);
    expect(readFileSync(file).readUInt32LE(0)).toBe(0xa1b2c3d4);
    expect(await runLab(['capture', 'slice', 'lb1:eth7'])).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/node "lb1" has no device "eth7"; did you mean "eth0"\?/),
    });
  });

  it('suggests the closest match for a misspelled node or lab', async () => {
    expect(await runLab(['exec', 'slice', 'lb3', '--', 'true'])).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/has no node "lb3"; did you mean "lb1"\?/),
    });
    expect(await runLab(['inspect', 'slize'])).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/lab "slize" is not running; did you mean "slice"\?/),
    });
  });

  it('can be tested in place without its lab file', async () => {
    const { stdout } = await runLabOk(
      ['test', 'slice', '--retries', '2', '--report', join(folder, 'again')],
      fromRootFolder,
    );
    expect(stdout).toMatch(/^ {2}✓ forwards traffic$.*^Passed /ms);
    expect(await listLabContainerNames('slice')).toHaveLength(6);
  });

  it('is unchanged by a second lab up, which applies a modified file and restarts stopped nodes', async () => {
    const unchangedPath = writeLab(folder, { ...readFnatLabFile(), lab: 'slice', scenario: [{ contract: 'web' }] });
    expect((await runLabOk(['up', unchangedPath])).stderr).toContain('slice unchanged: 5 nodes running');
    expect((await runLabOk(['up', unchangedPath, '--dry-run'])).stdout).toBe('nothing to do\n');
    const file = readFnatLabFile();
    const changedPath = writeLab(folder, {
      ...file,
      lab: 'slice',
      scenario: [{ contract: 'web' }],
      services: { web: { ...file.services['web'], scheduler: 'wrr' } },
    });
    await runLabOk(['up', changedPath]);
    expect((await runLabOk(['exec', 'slice', 'lb1', '--', 'ipvsadm', '-Sn'])).stdout).toContain('-s wrr');
    const restoredPath = writeLab(folder, { ...readFnatLabFile(), lab: 'slice', scenario: [{ contract: 'web' }] });
    expect((await runLabOk(['up', restoredPath])).stderr).toMatch(/slice updated in .+: service web has changed/);
    await docker.getContainer('lvslab.slice.rs1').kill();
    expect((await runLabOk(['up', restoredPath])).stderr).toContain('rs1 ready');
    expect((await runLabOk(['exec', 'slice', 'client', '--', 'ping', '-c1', '-W2', '192.168.100.2'])).code).toBe(0);
  });

  it('has killed nodes restarted by lab up while other faults stay active', async () => {
    const unchangedPath = writeLab(folder, { ...readFnatLabFile(), lab: 'slice', scenario: [{ contract: 'web' }] });
    for (const fault of ['delay:rs2=20ms', 'kill:rs2']) await runLabOk(['fault', 'slice', fault]);
    expect((await runLabOk(['up', unchangedPath])).stderr).toContain('rs2 ready');
    expect((await runLabOk(['fault', 'slice'])).stdout).toBe('delay:rs2=20ms\n');
    expect((await runLabOk(['heal', 'slice'])).code).toBe(0);
  });

  it('is removed completely by lab down, which is idempotent', async () => {
    await runLabOk(['down', 'slice'], fromRootFolder);
    expect(await listLabContainerNames('slice')).toEqual([]);
    expect((await runLabOk(['down', join(folder, 'slice')])).stderr).toContain('slice is not running');
  });
});

describe('a node whose setup script fails', () => {
  it('makes lab up fail with the script error and clean up', async () => {
    const file = readFnatLabFile();
    Object.assign(file.nodes['rs1'] ?? {}, { setup: './setup.sh' });
    const path = writeLab(
      folder,
      { ...file, lab: 'slice' },
      { 'setup.sh': 'echo before\nip addr add 1.2.3.4/33 dev eth0\necho never\n' },
    );
    const { code, stderr } = await runLab(['up', path]);
    expect(code).toBe(1);
    expect(stderr).toMatch(/nodes failed to start: rs1: its setup script failed/);
    expect(stderr).toMatch(/rs1\| .*setup\.sh:2: "ip addr add 1\.2\.3\.4\/33 dev eth0" exited with code 1/);
    expect(await listLabContainerNames('slice')).toEqual([]);
  });
});
