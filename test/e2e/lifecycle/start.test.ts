import { readFileSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { readLab } from '../../../src/config/read.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { type LabFile, runLab, runLabOk, withoutFileSteps, writeLab } from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('start', (name) => name === 'start');
afterAll(async () => {
  await runLab(['down', 'start']);
});

/** Writes a renamed copy of a catalogue lab with overrides for one node. */
function writeLabVariant(
  name: string,
  node: string,
  overrides: Record<string, unknown>,
  extraFiles: Record<string, string>,
): string {
  const file = withoutFileSteps(parse(readFileSync(`labs/${name}/lab.yaml`, 'utf8')) as LabFile);
  Object.assign(file.nodes[node] as object, overrides);
  return writeLab(folder, { ...file, lab: 'start' }, extraFiles);
}

/** Returns the generated keepalived.conf for lb1 in fnat-keepalived. */
function generateValidConf(): string {
  const loaded = readLab('labs/fnat-keepalived/lab.yaml');
  if (!loaded.ok) throw new Error('the lab file is invalid');
  return renderKeepalivedConf(loaded.value, getNode(loaded.value, 'lb1'), IPVS_DIALECT);
}

const withKeepalivedEdit = (from: string | RegExp, to: string) =>
  writeLabVariant(
    'fnat-keepalived',
    'lb1',
    { keepalived: './lb1.conf' },
    { 'lb1.conf': generateValidConf().replace(from, to) },
  );
const withNodeFile = (name: string, node: string, targetPath: string, content: string) =>
  writeLabVariant(name, node, { files: { [targetPath]: './custom.conf' } }, { 'custom.conf': content });
const withSetupScript = (node: string, script: string) =>
  writeLabVariant('fnat-keepalived', node, { setup: './setup.sh' }, { 'setup.sh': script });

describe('lab up', () => {
  it.each([
    [
      'an unknown keepalived keyword',
      () => withKeepalivedEdit('lb_algo', 'lb_algorithm'),
      /lb1\| .*\.\/lb1\.conf: Line \d+\) Unknown keyword 'lb_algorithm'[\s\S]*keepalived rejected \.\/lb1\.conf/,
    ],
    [
      'a misspelled real_server keyword',
      () => withKeepalivedEdit('real_server', 'real_sever'),
      /lb1\| .*\.\/lb1\.conf: Line \d+\) Unknown keyword 'real_sever'/,
    ],
    [
      'a missing brace in keepalived.conf',
      () => withKeepalivedEdit('virtual_ipaddress {', 'virtual_ipaddress'),
      /lb1\| .*(missing '\{'|Extra '\}')[\s\S]*keepalived rejected \.\/lb1\.conf/,
    ],
    [
      'a nonexistent interface in keepalived.conf',
      () => withKeepalivedEdit('interface eth0', 'interface ens192'),
      /\.\/lb1\.conf: Line \d+\) .*ens192 .*doesn't exist/,
    ],
    [
      'an unknown nginx directive',
      () => withNodeFile('fnat-keepalived', 'rs1', '/etc/nginx/nginx.conf', 'events {}\nhttp {\n  servr {}\n}\n'),
      /rs1\| .*unknown directive "servr" in \.\/custom\.conf:3[\s\S]*nginx rejected \.\/custom\.conf/,
    ],
    [
      'an unknown FRR command',
      () => withNodeFile('fnat-ospf', 'lb1', '/etc/frr/ospfd.conf', 'router ospf\n netwrk 10.0.0.0/8 area 0\n'),
      /lb1\| .*line 2: % Unknown command\[\d+\]: +netwrk[\s\S]*ospfd rejected \.\/custom\.conf/,
    ],
  ])("fails with the program's error message for %s", async (_description, write, expectedError) => {
    const { code, stderr } = await runLab(['up', write()]);
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/nodes failed to start: \w+: its configuration was rejected/),
    ]);
    expect(stderr).toMatch(expectedError);
    expect(await listLabContainerNames('start')).toEqual([]);
  });

  it.each([
    ['on a guest kernel', 'lb1', 'keepalived', '/usr/sbin/keepalived'],
    ['on the host kernel', 'rs1', 'nginx', '/usr/sbin/nginx'],
  ])(
    'fails immediately and shows the last output when a program exits %s',
    async (_description, node, name, program) => {
      const script = `cat > ${program} << 'END'\n#!/bin/sh\ncase "$*" in *-t*) exit 0;; esac\necho my last words\nexit 7\nEND\n`;
      const { code, stderr } = await runLab(['up', withSetupScript(node, script)]);
      expect([code, stderr]).toEqual([
        1,
        expect.stringContaining(`nodes failed to start: ${node}: ${name} exited with code 7`),
      ]);
      expect(stderr).toMatch(new RegExp(`${node}\\| ${name}: my last words`));
      expect(await listLabContainerNames('start')).toEqual([]);
    },
  );

  it('says that a program which forks must stay in the foreground', async () => {
    const programs = { proxy: { command: 'sleep 60 &', ready: 'tcp:81' } };
    const { code, stderr } = await runLab(['up', writeLabVariant('fnat-keepalived', 'rs1', { programs }, {})]);
    expect([code, stderr]).toEqual([1, expect.stringContaining('proxy must stay in the foreground')]);
  });

  it('accepts a configuration that keepalived corrects with a warning', async () => {
    const file = withKeepalivedEdit(
      /(priority \d+)([\s\S]*)delay_loop/,
      '$1\n    track_interface {\n        eth0\n    }$2quorum 999\n    delay_loop',
    );
    const { stderr } = await runLabOk(['up', file]);
    expect(stderr).not.toContain('rejected');
    expect((await runLabOk(['logs', 'start', 'lb1'])).stdout).toMatch(/reducing quorum to \d+/);
    await runLabOk(['down', 'start']);
  });

  it('returns only once the programs are listening', async () => {
    await runLabOk(['up', withSetupScript('rs1', 'true\n')]);
    const { stdout } = await runLabOk(['exec', 'start', 'rs1', '--', 'ss', '-Hltn', 'sport = :80']);
    expect(stdout.trim().split('\n').length).toBeGreaterThan(1);
    await runLabOk(['down', 'start']);
  });
});
