import { describe, expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { isAlikeService } from '../../../src/core/model/service-classes.ts';
import { planComparison } from '../../../src/verify/change/scenarios.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderManyVips } from '../../support/keepalived-configs.ts';

const FILES = renderManyVips(12);
const LAST_VIP = '10.40.0.111';
const EDITED_VIP = '10.40.0.104';
const EDITED_SERVICE = /virtual_server 10\.40\.0\.104 80 \{.*?\n\}\n/s;

/** Imports the pair, with a replacement in one virtual server of the named files. */
function importEdited(names: readonly string[], text: string, replacement: string): Lab {
  const edit = (name: string) =>
    FILES[name]?.replace(EDITED_SERVICE, (block) => block.replace(text, replacement)) ?? '';
  return importFixture({ ...FILES, ...Object.fromEntries(names.map((name) => [name, edit(name)])) }).lab;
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

  describe.each([[['a.conf', 'b.conf']], [['b.conf']]])('after an edit of %j', (names) => {
    it.each([
      ['scheduler', 'lb_algo rr', 'lb_algo lc'],
      ['mode', 'lb_kind DR', 'lb_kind TUN'],
      ['timer', 'delay_loop 1', 'delay_loop 9'],
      ['health check', 'TCP_CHECK {\n      connect_timeout 1\n    }', ''],
      ['port of a health check', 'connect_timeout 1', 'connect_timeout 1\n      connect_port 81'],
      ['weight', 'TCP_CHECK', 'weight 0\n    TCP_CHECK'],
      ['keyword that the model lacks', 'protocol TCP', 'protocol TCP\n  smtp_alert true'],
    ])('set apart the service with another %s', (_, text, replacement) => {
      expect(listVipsInFull(importEdited(names, text, replacement))).toEqual([EDITED_VIP, LAST_VIP]);
    });
  });

  it('set apart a service whose VIP a firewall rule names', () => {
    const rules = `*filter\n-A INPUT -d ${EDITED_VIP}/32 -p tcp --dport 80 -j DROP\nCOMMIT\n`;
    expect(listVipsInFull(importFixture({ ...FILES, 'rules.v4': rules }).lab)).toEqual([EDITED_VIP, LAST_VIP]);
  });

  it('are the same in both versions of a comparison', () => {
    const labs = { old: importFixture(FILES).lab, new: importEdited(['a.conf', 'b.conf'], 'lb_algo rr', 'lb_algo lc') };
    const planned = planComparison(labs, undefined);
    expect(listVipsInFull(planned.old)).toEqual([EDITED_VIP, LAST_VIP]);
    expect(listVipsInFull(planned.new)).toEqual([EDITED_VIP, LAST_VIP]);
  });
});
