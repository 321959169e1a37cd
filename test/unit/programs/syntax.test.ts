import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { listKernelFeatures } from '../../../src/cluster/provision/kernel-requirements.ts';
import { lintLab } from '../../../src/config/lint/lint.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { LabNode } from '../../../src/core/model/node.ts';
import { createFile } from '../../../src/nodes/base/node-config.ts';
import { bird } from '../../../src/programs/bird/index.ts';
import { compareTrees } from '../../../src/programs/common/compare.ts';
import { listLines } from '../../../src/programs/common/lines.ts';
import { explainInexactReload } from '../../../src/programs/keepalived/hooks.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { parseText } from '../../support/syntax.ts';

const LAB = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
  c: { kind: client, lan: 10.0.0.9 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
`);

type Texts = Readonly<Record<string, string>>;

/** Returns a lab whose lb1 has these files, by their paths. */
function withFiles(texts: Texts): { lab: Lab; node: LabNode } {
  const entries = Object.entries(texts).map(([path, text]) => [path, { ...createFile(text), path }] as const);
  const { '/etc/keepalived/keepalived.conf': keepalived, ...files } = Object.fromEntries(entries);
  const node = { ...getNode(LAB, 'lb1'), files, ...(keepalived && { keepalived }) };
  return { lab: { ...LAB, nodes: LAB.nodes.map((one) => (one.name === node.name ? node : one)) }, node };
}

describe('a statement of keepalived.conf', () => {
  /** `line` goes into an instance, and `statement` into a parameter and two files that it can refer to. */
  const render = (line: string, statement = ''): Texts => ({
    '/etc/keepalived/keepalived.conf': `$STATEMENT=${statement}
vrrp_instance VI {
  interface eth0
  virtual_router_id 51
  ${line}
  virtual_ipaddress { 10.0.0.100 }
}`,
    '/etc/keepalived/conf.d/more.conf': statement,
    '/opt/more.conf': statement,
  });
  const listEffects = (texts: Texts) => {
    const { lab, node } = withFiles(texts);
    const { modules, sysctls, tc } = buildNodeConfig(lab, node);
    return {
      features: listKernelFeatures(lab, node),
      network: { modules, sysctls, tc },
      warnings: lintLab({ lab }).map(({ id }) => id),
      restartCause: explainInexactReload({ node, files: render('') }, { node, files: texts }),
    };
  };
  const statements = ['use_vmac', 'use_ipvlan', 'no_accept', 'notify_master /bin/true', 'startup_script /bin/true'];

  describe.each(statements)('%s', (statement) => {
    it('has an effect', () => expect(listEffects(render(statement))).not.toEqual(listEffects(render(''))));

    it.each([
      `@lb1 ${statement}`,
      `@^lb2 ${statement}`,
      '$STATEMENT',
      'include conf.d/*.conf',
      'include /opt/more.conf',
    ])('has the same one as `%s`', (line) =>
      expect(listEffects(render(line, statement))).toEqual(listEffects(render(statement))),
    );

    it.each([`@lb2 ${statement}`, `# ${statement}`, ''])('has none as `%s`', (line) =>
      expect(listEffects(render(line, statement))).toEqual(listEffects(render(''))),
    );
  });
});

it('lints the files that nginx includes, in their block, and no others', () => {
  const lint = (main: string) => {
    const server = 'server { listen 53 udp; proxy_pass 10.0.0.3:53; }';
    const { lab } = withFiles({ '/etc/nginx/nginx.conf': `stream { ${main} }`, '/opt/dns.conf': server });
    return lintLab({ lab }).map(({ id, file }) => `${id} ${file}`);
  };
  expect(lint('include /opt/*.conf;')).toEqual(['nginx-udp-sessions /opt/dns.conf']);
  expect(lint('proxy_responses 1; include /opt/*.conf;')).toEqual([]);
  expect(lint('')).toEqual([]);
});

it('finds a statement in a file that BIRD includes', () => {
  const files = { '/etc/bird/kernel.conf': 'protocol kernel {\n  merge paths on;\n  vrf "a";\n}' };
  const tree = parseText(bird, 'include "kernel.conf";', files);
  expect(bird.findMultipathLimit(tree, 2, 1)).toBeUndefined();
  expect(bird.findMultipathLimit(parseText(bird, '', files), 2, 1)).toMatch(/lacks "merge paths on"/);
  expect(bird.read(tree).unsupported[0]?.location).toEqual({ file: '/etc/bird/kernel.conf', line: 3 });
});

describe('compareTrees', () => {
  interface Item {
    readonly text: string;
    readonly block?: readonly Item[];
  }
  const compare = (ours: readonly Item[], theirs: readonly Item[]) =>
    compareTrees(ours, theirs).map(({ removed, added }) =>
      [removed, added].map((items) => items.map(({ text }) => text).join('; ')),
    );

  it('pairs blocks by their content, then their heads, then their keywords', () => {
    const server = (text: string, listen: string) => ({ text, block: [{ text: `listen ${listen}` }] });
    expect(compare([server('server', '80'), server('server', '81')], [server('server', '81')])).toEqual([
      ['server', ''],
    ]);
    expect(compare([server('server a', '80')], [server('server b', '81')])).toEqual([
      ['server a', 'server b'],
      ['listen 80', 'listen 81'],
    ]);
  });

  it('keeps the closing brace with the lines of an added block', () =>
    expect(compare(listLines('a 1\nb {\nc\n}\n}'), listLines('a 2\nb {\nc\nd {\ne\n}\n}\n}'))).toEqual([
      ['a 1', 'a 2'],
      ['', 'd {; e; }'],
    ]));

  it('finds distant differences in large files, and reports unrelated ones as a whole', () => {
    const create = (keyword: string) => Array.from({ length: 5000 }, (_, i) => ({ text: `${keyword}${i} on` }));
    const edited = create('a').with(1, { text: 'a1 off' }).with(-2, { text: 'a4998 off' });
    expect(compare(create('a'), edited)).toHaveLength(2);
    expect(compareTrees(create('a').slice(-501), create('b').slice(-501))).toMatchObject([
      { removed: { length: 501 }, added: { length: 501 } },
    ]);
  });
});
