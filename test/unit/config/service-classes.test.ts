import { describe, expect, it } from 'vitest';
import { withServerPools } from '../../../src/cluster/server-pools.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { isAlikeService, withWorkingRepresentatives } from '../../../src/core/model/service-classes.ts';
import { planComparison } from '../../../src/verify/change/scenarios.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderManyVips } from '../../support/keepalived-configs.ts';

const FILES = renderManyVips(12);
const LAST_VIP = '10.40.0.111';
const EDITED_VIP = '10.40.0.104';
const EDITED_SERVICE = /virtual_server 10\.40\.0\.104 80 \{.*?\n\}\n/s;

const BOTH = ['a.conf', 'b.conf'];

/** Returns the files of the pair, with a replacement in one virtual server of the named ones. */
function editFiles(names: readonly string[], text: string | RegExp, replacement: string) {
  const edit = (name: string) =>
    FILES[name]?.replace(EDITED_SERVICE, (block) => block.replace(text, replacement)) ?? '';
  return { ...FILES, ...Object.fromEntries(names.map((name) => [name, edit(name)])) };
}

function importEdited(names: readonly string[], text: string, replacement: string): Lab {
  return importFixture(editFiles(names, text, replacement)).lab;
}

function listVipsInFull(lab: Lab): readonly string[] {
  return listServices(lab).flatMap(({ name, vip }) => (isAlikeService(lab, name) ? [] : vip));
}

describe('the classes of services', () => {
  it('have the VIP that is announced last as their representative', () => {
    expect(listVipsInFull(importFixture(FILES).lab)).toEqual([LAST_VIP]);
  });

  it('do not exist in a small cluster', () => {
    expect(listVipsInFull(importFixture(renderManyVips(8)).lab)).toHaveLength(8);
  });

  describe.each([[BOTH], [['b.conf']]])('after an edit of %j', (names) => {
    it.each([
      ['scheduler', 'lb_algo rr', 'lb_algo lc'],
      ['mode', 'lb_kind DR', 'lb_kind TUN'],
      ['timer', 'delay_loop 1', 'delay_loop 9'],
      ['health check', 'TCP_CHECK {\n      connect_timeout 1\n    }', ''],
      ['port of a health check', 'connect_timeout 1', 'connect_timeout 1\n      connect_port 81'],
      ['address of a health check', 'connect_timeout 1', 'connect_timeout 1\n      connect_ip 10.40.0.30'],
      ['weight', 'TCP_CHECK', 'weight 0\n    TCP_CHECK'],
      ['keyword that the model lacks', 'protocol TCP', 'protocol TCP\n  smtp_alert true'],
    ])('set apart the service with another %s', (_, text, replacement) => {
      expect(listVipsInFull(importEdited(names, text, replacement))).toEqual([EDITED_VIP, LAST_VIP]);
    });
  });

  it.each([
    ['its VIP', `-d ${EDITED_VIP}/32 -p tcp --dport 8080`],
    ['its port', '-p tcp --dport 8080'],
    ['a range with its port', '-s 192.0.2.0/24 -p tcp --dport 8000:9000'],
  ])('set apart a service if a firewall rule names %s', (_, match) => {
    const files = editFiles(BOTH, / 80 /g, ' 8080 ');
    const rules = `*filter\n-A INPUT ${match} -m length --length 1000 -j DROP\nCOMMIT\n`;
    expect(listVipsInFull(importFixture(files).lab)).toEqual([LAST_VIP]);
    expect(listVipsInFull(importFixture({ ...files, 'rules.v4': rules }).lab)).toEqual([EDITED_VIP, LAST_VIP]);
  });

  it.each(['-m length --length 1400:9000', '! --dport 8080'])('set apart a VIP whose rule has %s', (match) => {
    const rules = `*filter\n-A INPUT -d 10.40.0.102 -p tcp ${match} -j DROP\nCOMMIT\n`;
    const { lab } = importFixture({ ...editFiles(BOTH, / 80 /g, ' 8080 '), 'rules.v4': rules });
    expect(listVipsInFull(lab)).toContain('10.40.0.102');
  });

  it('set apart a service whose servers have a route of their own', () => {
    const text = `static_routes {\n  10.40.0.30/32 dev eth0 mtu 1200\n  10.40.0.32/32 dev eth0 mtu 1500\n}\n${FILES['a.conf']}`;
    expect(listVipsInFull(importFixture({ 'a.conf': text }).lab)).toEqual([EDITED_VIP, '10.40.0.105', LAST_VIP]);
  });

  it('set apart a service whose firewall mark a rule names', () => {
    const marks = Array.from({ length: 12 }, (_, i) => 100 + i);
    const text = FILES['a.conf']?.replaceAll(/virtual_server 10\.40\.0\.(\d+) 80/g, 'virtual_server fwmark $1') ?? '';
    const marking = marks.map(
      (mark) => `-A PREROUTING -d 10.40.0.${mark} -p tcp --dport 80 -j MARK --set-mark ${mark}\n`,
    );
    const listInFull = (rule: string) =>
      listVipsInFull(importFixture({ 'a.conf': text, 'rules.v4': `*mangle\n${marking.join('')}${rule}COMMIT\n` }).lab);
    expect(listInFull('')).toEqual([LAST_VIP]);
    expect(listInFull('-A INPUT -m mark --mark 104 -m length --length 1400 -j DROP\n')).toEqual([EDITED_VIP, LAST_VIP]);
  });

  it('divide the services by the network of a firewall rule', () => {
    const rules = '*filter\n-A INPUT -d 10.40.0.104/30 -m limit --limit 1/s -j DROP\nCOMMIT\n';
    expect(listVipsInFull(importFixture({ ...FILES, 'rules.v4': rules }).lab)).toEqual(['10.40.0.107', LAST_VIP]);
  });

  it('join the services whose health checks each name their own server, but not one that names another', () => {
    const addTargets = (text: string) =>
      text.replaceAll(/real_server (\S+) 80 \{\s+TCP_CHECK \{/g, '$& connect_ip $1\n');
    const listInFull = (text: string) => listVipsInFull(importFixture({ 'a.conf': text }).lab);
    const sound = addTargets(FILES['a.conf'] ?? '');
    expect(listInFull(sound)).toEqual([LAST_VIP]);
    expect(listInFull(sound.replace('connect_ip 10.40.0.29', 'connect_ip 10.40.0.30'))).toEqual([EDITED_VIP, LAST_VIP]);
  });

  it('pool the servers whose health checks use another port', () => {
    const text = FILES['a.conf']?.replaceAll('connect_timeout 1', 'connect_port 8080') ?? '';
    const { nodes } = withServerPools(importFixture({ 'a.conf': text }).lab);
    expect(nodes.filter(({ kind }) => kind === 'realserver')).toHaveLength(4);
  });

  it('get another representative if theirs does not work', () => {
    const { lab } = importFixture(FILES);
    const failing = lab.services.slice(-2).map(({ name }) => name);
    expect(listVipsInFull(withWorkingRepresentatives(lab, failing))).toEqual(['10.40.0.109', LAST_VIP]);
  });

  it('are the same in both versions of a comparison', () => {
    const labs = { old: importFixture(FILES).lab, new: importEdited(BOTH, 'lb_algo rr', 'lb_algo lc') };
    const planned = planComparison(labs, undefined);
    expect(listVipsInFull(planned.old)).toEqual([EDITED_VIP, LAST_VIP]);
    expect(listVipsInFull(planned.new)).toEqual([EDITED_VIP, LAST_VIP]);
  });
});
