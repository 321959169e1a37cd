import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import { parseIpvsadmTable } from '../../../src/programs/drivers/ipvsadm.ts';
import { buildConfigurationChecks } from '../../../src/verify/checks/configuration/configuration.ts';
import { buildSnatTableChecks } from '../../../src/verify/checks/configuration/table.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';
import { buildRecording, logEntry, tableEntry } from '../../support/recording.ts';

describe('configuration.clean for a dpvs.conf', () => {
  it.each([
    ['log_level WARNING', 'dpvs: NETIF: Ethdev port_id=0 invalid rss_hf: 0x3afbc', 'passed'],
    ['log_level WARNING', 'dpvs: CFG_FILE: not supported keyword -- fin_wiat', 'failed'],
    ['log_level ERR', 'dpvs: EAL: Detected CPU lcores: 2', 'measured'],
    ['log_file /var/log/dpvs.log', 'dpvs: EAL: Detected CPU lcores: 2', 'measured'],
  ])('with %s and the log "%s" is %s', (setting, line, verdict) => {
    const base = fnatLab();
    const dpvsConf = { path: 'dpvs.conf', base64: btoa(`global_defs {\n  ${setting}\n}\n`), mode: 0o644 };
    const director = { ...getNode(base, 'lb1'), driver: 'dpvs' as const, dpvsConf };
    const lab = { ...base, nodes: base.nodes.map((node) => (node.name === 'lb1' ? director : node)) };
    const [check] = buildConfigurationChecks(lab, 'web');
    expect(check?.evaluate(buildRecording(lab, { entries: [logEntry('lb1', line)] })).verdict).toBe(verdict);
  });
});

describe('table.snat for a custom configuration', () => {
  const TABLE = `MATCH tcp,from=10.7.0.16-10.7.0.31:0-0,oif=dpdk1 wrr
  -> 203.0.113.7:0                SNAT    4      0          0
`;
  it.each([
    [TABLE, 'passed'],
    ['', 'failed'],
  ])("with the backup's table %j is %s", (backupTable, verdict) => {
    const { lab: base } = importFixture({ 'snat.conf': readFileSync('test/fixtures/dpvs/snat.conf') });
    const [single = expect.fail()] = base.snat;
    const rule = { ...single, backups: [{ director: 'lb2', out: single.out }] };
    const lab = { ...base, snat: [rule], nodes: [...base.nodes, { ...getNode(base, 'lb1'), name: 'lb2' }] };
    const tables = [tableEntry('lb1', parseIpvsadmTable(TABLE)), tableEntry('lb2', parseIpvsadmTable(backupTable))];
    expect(buildSnatTableChecks(lab, rule, 0)[0]?.evaluate(buildRecording(lab, { entries: tables })).verdict).toBe(
      verdict,
    );
  });
});
