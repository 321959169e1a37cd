import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { TestLab } from 'lvslab/testcontainers';
import { GenericContainer, Wait } from 'testcontainers';

/** An image with nginx and curl. Replace it with your application. */
const IMAGE = process.env.APP_IMAGE ?? 'nginx:alpine';
const VIP = 'http://192.168.100.254';

/** Starts an ordinary container with a mapped port and an HTTP wait strategy. */
const startServer = (name) =>
  new GenericContainer(IMAGE)
    .withCommand(['nginx', '-g', 'daemon off;'])
    .withCopyContentToContainer([
      {
        content: `server { listen 80; location / { return 200 "${name}"; } }`,
        target: '/etc/nginx/conf.d/default.conf',
      },
    ])
    .withExposedPorts(80)
    .withWaitStrategy(Wait.forHttp('/', 80))
    .start();

let first, second, client, lab;

before(async () => {
  [first, second, client] = await Promise.all([
    startServer('first'),
    startServer('second'),
    new GenericContainer(IMAGE).withCommand(['sleep', 'infinity']).start(),
  ]);
  lab = await new TestLab('./lab.yaml').realServer(first).realServer(second).client(client).start();
});

after(async () => {
  await lab?.[Symbol.asyncDispose]();
  await Promise.all([first, second, client].map((container) => container?.stop()));
});

test('both servers respond behind the VIP', async () => {
  const responses = [];
  for (let i = 0; i < 4; i++) responses.push((await client.exec(['curl', '-s', '-m', '2', VIP])).output);
  assert.deepEqual([...new Set(responses)].sort(), ['first', 'second']);
});

test('all direct routing checks pass', async () => {
  const report = await lab.test();
  assert.deepEqual(
    report.results.filter((check) => check.verdict !== 'passed').map((check) => `${check.id}: ${check.actual}`),
    [],
  );
});

test('mapped ports remain reachable', async () => {
  const response = await fetch(`http://${first.getHost()}:${first.getMappedPort(80)}`);
  assert.equal(await response.text(), 'first');
});
