import { createHash, randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { REAL_TIME, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const LAB = 'user-software';
const REPOSITORY = 'lvslab-test-app';
const renderServer = (port: number) =>
  `echo 'daemon off; events {} http { server { listen ${port}; return 200 my-app; } }' > /tmp/app.conf; exec nginx -c /tmp/app.conf`;
const COMMANDS = { working: renderServer(80), misplaced: renderServer(81), exiting: 'echo no licence; exit 1' };

const folder = setUpLabSuite(LAB, (lab) => lab === LAB);
beforeAll(async () => {
  await runLabOk(['images', 'build']);
  for (const [tag, command] of Object.entries(COMMANDS)) {
    const container = await docker.createContainer({ Image: getImageTag(NODE_IMAGE), Cmd: ['sh', '-c', command] });
    await container.commit({ repo: REPOSITORY, tag });
    await container.remove();
  }
});
afterAll(async () => {
  for (const tag of Object.keys(COMMANDS)) await docker.getImage(`${REPOSITORY}:${tag}`).remove();
});

function writeServerLab(server: object, scenario: readonly object[], files: Record<string, Buffer> = {}): string {
  return writeLab(
    folder,
    {
      lab: LAB,
      segments: { lan: '10.44.0.0/24' },
      nodes: {
        client: { kind: 'client', lan: '10.44.0.9' },
        lb1: { kind: 'director', lan: '10.44.0.1' },
        rs1: { kind: 'realserver', lan: '10.44.0.21', ...server },
      },
      services: { web: { vip: '10.44.0.100', port: 80, mode: 'dr', reals: { rs1: 1 } } },
      scenario,
    } as never,
    files,
  );
}

function testImage(tag: string, scenario: readonly object[] = [{ contract: 'web' }]) {
  const file = writeServerLab({ image: `${REPOSITORY}:${tag}` }, scenario);
  return runLab(['test', file, '--bail', '--verbose', '--report', `${file}.${tag}`]);
}

it('runs an image as a real server, also after the node restarts', async () => {
  const request = { run: { on: 'client', command: 'curl -fsS -m 1 10.44.0.100', matches: '^my-app$', within: '3s' } };
  const kill = { fault: { inject: 'kill:rs1', outage: 'until-healed' } };
  const { code, stdout, stderr } = await testImage('working', [{ contract: 'web' }, kill, request]);
  expect(code, stdout + stderr).toBe(0);
});

it('fails if the image listens on another port', async () => {
  const { code, stdout } = await testImage('misplaced');
  expect([code, stdout]).toEqual([1, expect.stringContaining('FAILED service.responds')]);
});

it.each([
  ['exiting', 1, /the program of image lvslab-test-app:exiting exited[\s\S]*rs1\| no licence/],
  ['missing', 2, /\.yaml:\d+ nodes\.rs1\.image: the container engine has no image "lvslab-test-app:missing"/],
])('explains an image that is %s', async (tag, expectedCode, message) => {
  const { code, stdout, stderr } = await testImage(tag);
  expect(code).toBe(expectedCode);
  expect(stdout + stderr).toMatch(message);
  expect(await listLabContainerNames(LAB)).toEqual([]);
});

it('explains an unknown package', async () => {
  const { code, stderr } = await runLab(['up', writeServerLab({ packages: ['hapr.xy'] }, [{ contract: 'web' }])]);
  expect([code, stderr]).toEqual([
    2,
    expect.stringMatching(/\.yaml:\d+ nodes\.rs1\.packages: .* no package "hapr\.xy"/),
  ]);
  expect(await listLabContainerNames(LAB)).toEqual([]);
});

it('resolves localhost and the name of the node', async () => {
  const lookUp = (on: string) => ({ run: { on, command: `getent hosts localhost && getent hosts ${on}` } });
  const file = writeServerLab({}, [lookUp('lb1'), lookUp('rs1')]);
  await runLabOk(['test', file, '--report', `${file}.names`, ...REAL_TIME]);
});

it('copies a large file into a node, also after the node restarts', async () => {
  const binary = randomBytes(40 * 1024 * 1024);
  const matches = `^${createHash('sha256').update(binary).digest('hex')}`;
  const verify = { run: { on: 'rs1', command: 'sha256sum /opt/app', matches } };
  const kill = { fault: { inject: 'kill:rs1', outage: 'until-healed' } };
  const file = writeServerLab({ files: { '/opt/app': './app' } }, [verify, kill, verify], { app: binary });
  await runLabOk(['test', file, '--report', `${file}.large`, ...REAL_TIME]);
});
