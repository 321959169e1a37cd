import { GenericContainer, type StartedTestContainer, Wait } from 'testcontainers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestLab } from '../../../src/app/library/testcontainers.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { writeLab } from '../../support/cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

// The Ryuk reaper image is not available in every registry. A test below simulates it using the same labels.
process.env['TESTCONTAINERS_RYUK_DISABLED'] = 'true';

const SESSION = 'org.testcontainers.session-id';
const folder = setUpLabSuite('testcontainers', (name) => name === 'testcontainers');
const writeTestLab = () =>
  writeLab(folder, {
    lab: 'testcontainers',
    segments: { lan: '10.4.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.4.0.9' },
      lb: { kind: 'director', lan: '10.4.0.1' },
      rs1: { kind: 'realserver', lan: '10.4.0.2', routes: { default: '10.4.0.1' } },
      rs2: { kind: 'realserver', lan: '10.4.0.3', routes: { default: '10.4.0.1' } },
    },
    services: {
      web: { vip: '10.4.0.100', port: 80, mode: 'dr', scheduler: 'rr', reals: { rs1: 1, rs2: 1 } },
    },
    vrrp: {},
    scenario: [],
  });

let app: StartedTestContainer;
beforeAll(async () => {
  app = await new GenericContainer(getImageTag(NODE_IMAGE))
    .withCommand(['nginx', '-g', 'daemon off;'])
    .withCopyContentToContainer([
      { content: 'server { listen 80; location = / { return 200 mine; } }', target: '/etc/nginx/conf.d/mine.conf' },
    ])
    .withExposedPorts(80)
    .withWaitStrategy(Wait.forHttp('/', 80))
    .start();
});
afterAll(() => app.stop());

const getDefaultRoutes = async () => (await app.exec(['ip', 'route', 'show', 'default'])).output.trim();
const fetchMappedPort = async () => (await fetch(`http://${app.getHost()}:${app.getMappedPort(80)}`)).text();

describe('Testcontainers integration', () => {
  it('uses a container as a real server and preserves its own network', async () => {
    const before = await getDefaultRoutes();
    const lab = await new TestLab(writeTestLab()).realServer(app).start();
    try {
      const requestVip = async () => (await lab.exec('client', 'curl', '-sS', '-m', '3', 'http://10.4.0.100/')).stdout;
      const requestTwice = async () =>
        [await requestVip(), await requestVip()].map((text) => text.split('\n').at(-2) ?? text).sort();
      expect(await requestTwice()).toEqual(['I am rs2, asked at 10.4.0.100:80', 'mine']);
      expect(await fetchMappedPort()).toBe('mine');
      expect(await getDefaultRoutes()).toMatch(/^default via 10\.4\.0\.1 dev lab0/);

      await lab.fault('kill:rs1'); // takes the node offline, but the container keeps running
      expect(await requestTwice()).toEqual(['', 'I am rs2, asked at 10.4.0.100:80']);
      expect(await fetchMappedPort()).toBe('mine');
      await lab.heal();
      expect(await requestTwice()).toEqual(['I am rs2, asked at 10.4.0.100:80', 'mine']);
    } finally {
      await lab[Symbol.asyncDispose]();
    }
    expect(await fetchMappedPort()).toBe('mine');
    expect(await getDefaultRoutes()).toMatch(before.replace(/ *$/, ''));
  });

  it('labels the lab with the session ID so that the reaper removes it', async () => {
    const lab = await new TestLab(writeTestLab()).client(app).start();
    const filters = { label: [`${SESSION}=${app.getLabels()[SESSION]}`] };
    const session = await docker.listContainers({ all: true, filters });
    expect(session).toHaveLength((await listLabContainerNames('testcontainers')).length + 1);
    for (const { Id } of session.filter((c) => c.Id !== app.getId()))
      await docker.getContainer(Id).remove({ force: true, v: true });
    expect(await listLabContainerNames('testcontainers')).toEqual([]);
    await lab[Symbol.asyncDispose]();
  });

  it('rejects containers that cannot be assigned to a node', async () => {
    const createTestLab = () => new TestLab(writeTestLab());
    await expect(createTestLab().realServer(app).realServer(app).realServer(app).start()).rejects.toThrow(
      /no real server left/,
    );
    await expect(createTestLab().realServer(app, 'lb').start()).rejects.toThrow(
      /cannot replace lb .*: it is a director/,
    );
    await expect(createTestLab().client(app, 'clint').start()).rejects.toThrow(/did you mean "client"/);
  });
});
