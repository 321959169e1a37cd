import { expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag } from '../../../src/nodes/images/images.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

function buildLab(settings: string) {
  const lab = labFromYaml(
    `lab: x\nsegments: { lan: 10.0.0.0/24 }\nnodes:\n  h: { kind: host, lan: 10.0.0.1, ${settings} }\n`,
  );
  return { lab, node: getNode(lab, 'h') };
}

it.each([
  ["nginx -g 'daemon off;'", "exec nginx -g 'daemon off;'\n"],
  ['cd /tmp && exec app', 'cd /tmp && exec app\n'],
  ['PORT=80 app', 'PORT=80 app\n'],
])('supervises the program `%s`', (command, script) => {
  const { lab, node } = buildLab(`environment: { A: 1 }, programs: { app: { command: "${command}", ready: tcp:80 } }`);
  const { programs, files } = buildNodeConfig(lab, node);
  expect(programs['app']).toEqual({
    command: ['env', 'A=1', 'sh', '-e', '/lab/programs/app.sh'],
    ready: ['tcp:80'],
    after: [],
  });
  expect(files['/lab/programs/app.sh']).toBe(script);
});

it('shares one image between nodes with the same packages', () => {
  const tags = ['[wrk, haproxy]', '[haproxy, wrk]', '[haproxy]'].map((packages) => {
    const { lab, node } = buildLab(`packages: ${packages}`);
    return getImageTag(getNodeImage(lab, node, 'host'));
  });
  expect(tags.map((tag) => tag === tags[0])).toEqual([true, true, false]);
});

it.each([
  ['serve: [80/tcp], programs: { nginx: { command: x } }', /lvslab already runs "nginx" on h/],
  ['programs: { app: { command: x, ready: tcp:70000 } }', /expected tcp:PORT, udp:PORT or an absolute path/],
  ['packages: ["a b"]', /expected a Debian package/],
  ['serve: [80/tcp], programs: { app: { command: x, ready: tcp:80 } }', /app listens on port 80, so the built-in/],
  ['image: my-app, manual: true', /h cannot run an image: it is configured by a script/],
  ['image: my-app, kernel: uml', /an image runs on the host's kernel/],
  ['config_id: one', /config_id applies to your own keepalived\.conf/],
])('rejects %s', (settings, message) => expect(() => buildLab(settings)).toThrow(message));
