import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag, NODE_IMAGE, sortInBuildOrder } from '../../../src/nodes/images/images.ts';
import { getNodeVersion } from '../../../src/programs/builds.ts';
import { HAPROXY_BUILDS } from '../../../src/programs/haproxy/builds.ts';
import { applyBuilds } from '../../../src/verify/scenario/environment.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

afterEach(() => vi.unstubAllEnvs());

const HAPROXY = 'packages: [haproxy]';

function renderLab(top: string, lb1 = HAPROXY, lb2 = HAPROXY): string {
  return `lab: versions
${top}
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.1 }
  lb1: { kind: director, lan: 10.0.0.2, ${lb1} }
  lb2: { kind: director, lan: 10.0.0.3, ${lb2} }
`;
}

function getImage(lab: Lab, node = 'lb1') {
  return getNodeImage(lab, getNode(lab, node), 'host');
}

describe('the version of a proxy', () => {
  it("comes from the node's builds, then the flag, then the lab's builds", () => {
    const listVersions = (lab: Lab) => ['lb1', 'lb2'].map((n) => getNodeVersion(HAPROXY_BUILDS, lab, getNode(lab, n)));
    expect(listVersions(labFromYaml(renderLab('')))).toEqual(['3.0', '3.0']);
    const lab = labFromYaml(renderLab('builds: { haproxy: "2.6" }', `${HAPROXY}, builds: { haproxy: "3.2" }`));
    expect(listVersions(lab)).toEqual(['3.2', '2.6']);
    vi.stubEnv('LAB_HAPROXY', '3.4');
    expect(listVersions(lab)).toEqual(['3.2', '3.4']);
    vi.stubEnv('LAB_HAPROXY', 'image');
    expect(listVersions(lab)).toEqual(['3.2', '3.0']);
  });

  it('is layered over the package, only where the proxy runs, and downloaded without the node image', () => {
    const lab = labFromYaml(renderLab('builds: { haproxy: "2.6.12", nginx: "1.22" }'));
    const image = getImage(lab);
    expect(sortInBuildOrder([image]).map(({ name }) => name)).toEqual(['node', 'packages', 'debian-files', 'debian']);
    expect(image.source).toEqual({
      name: 'debian-files',
      arguments: { PACKAGES: 'haproxy', VERSION: '2.6.12', RELEASE: 'bookworm', FILES: '/usr/sbin/haproxy' },
    });
    expect(getImage(lab, 'client')).toBe(NODE_IMAGE);
  });

  it('changes the image unless it is the bundled one', () => {
    const tags = ['image', '3.0', '2.6', '3.2'].map((version) =>
      getImageTag(getImage(labFromYaml(renderLab(`builds: { haproxy: "${version}" }`)))),
    );
    expect(tags.map((tag) => tags.indexOf(tag))).toEqual([0, 0, 2, 3]);
  });

  it("applies to nginx's modules too", () => {
    const node = `packages: [jq, libnginx-mod-stream], programs: { proxy: { command: /usr/sbin/nginx } }`;
    expect(getImage(labFromYaml(renderLab('builds: { nginx: "1.22" }', node))).source?.arguments).toMatchObject({
      PACKAGES: 'nginx libnginx-mod-http-echo libnginx-mod-stream',
    });
  });

  it('cannot be a path', () => {
    const expected = 'a version packaged by Debian (2.2, 2.6, 3.0, 3.2, 3.4)';
    expect(collectLabErrors(renderLab('builds: { haproxy: ./mine }'))).toEqual([expect.stringContaining(expected)]);
    vi.stubEnv('LAB_HAPROXY', 'latest');
    expect(() => getImage(labFromYaml(renderLab('')))).toThrow(`latest, which is not a version; specify ${expected}`);
  });

  it('replaces the bundled one in the report', () => {
    const lab = labFromYaml(renderLab('', 'builds: { nginx: "1.22" }'));
    const list = (node: string, line: string) => applyBuilds([line, 'frr 10.3'], lab, getNode(lab, node));
    expect(list('lb1', 'nginx 1.22.1-9')).toEqual(['nginx 1.22.1-9', 'frr 10.3']);
    expect(list('client', 'nginx 1.26.3-3')).toEqual(['frr 10.3']);
  });
});
