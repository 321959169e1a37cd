import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { drivers } from '../../src/drivers/index.ts';
import { type LabFile, lab, labOk, writeLab } from '../lab.ts';
import type { ReportedCheck } from './broken.ts';
import { leavesNothing } from './state.ts';

/** Set if no DPVS build is available. */
const missing = drivers.dpvs.missing();

const CHANGED = 'controls-snat';
const PLAIN = 'controls-hooks';
const folder = leavesNothing('dpvs-snat', (name) => name === CHANGED || name === PLAIN);

/** Returns a renamed copy of the lab in which keepalived sets up SNAT. */
function snatLab(name: string, change: (text: string) => string = (text) => text): LabFile {
  const file = parse(readFileSync('labs/snat-keepalived/lab.yaml', 'utf8'), { merge: true }) as LabFile;
  return { ...(parse(change(stringify(file, { aliasDuplicateObjects: false }))) as LabFile), lab: name };
}

/** Commands that break and repair a running director, and the check that must detect the problem. */
interface SnatNegativeTest {
  readonly broken: string;
  readonly by: string;
  readonly mended: string;
  readonly caughtBy: string;
  readonly seen: RegExp;
}

const TCP = '-H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0';
const OTHER = '-H proto=tcp,src-range=192.168.7.1-192.168.7.254,oif=dpdk0';
const until = (command: string) => `timeout 30 sh -c 'until ${command}; do sleep 0.1; done'`;
/** Waits until the SNAT address is healthy: every service lists it, and keepalived's hook has added it to dpdk0. */
const TRANSLATES = until('[ "$(ipvsadm -ln | grep -c SNAT)" = 3 ] && dpip addr show | grep -q 123.1.2.3');
const CONTROLS: readonly SnatNegativeTest[] = [
  {
    broken: 'the service uses the wrong scheduler',
    by: `ipvsadm -E ${TCP} -s wlc`,
    mended: `ipvsadm -E ${TCP} -s rr`,
    caughtBy: 'table.snat',
    seen: /oif=dpdk0 wlc →/,
  },
  {
    broken: 'the director also translates another network',
    by: `ipvsadm -A -s rr ${OTHER}`,
    mended: `ipvsadm -D ${OTHER}`,
    caughtBy: 'table.services',
    seen: /from=192\.168\.7\.1-192\.168\.7\.254/,
  },
  {
    broken: 'the SNAT address has no port pool (sapool)',
    by: 'dpip addr del 123.1.2.3/24 dev dpdk0 && dpip addr add 123.1.2.3/24 dev dpdk0',
    mended: 'dpip addr del 123.1.2.3/24 dev dpdk0 && dpip addr add 123.1.2.3/24 dev dpdk0 sapool',
    caughtBy: 'nodes.config',
    seen: /123\.1\.2\.3\/24 on dpdk0 has no ports to give/,
  },
  {
    broken: 'the SNAT address is unhealthy',
    by: `touch /run/aside && ${until('! ipvsadm -ln | grep -q SNAT')}`,
    mended: `rm /run/aside && ${TRANSLATES}`,
    caughtBy: 'table.snat',
    seen: /oif=dpdk0 rr → no address/,
  },
  {
    broken: 'keepalived is stopped',
    by: 'svc stop keepalived',
    mended: `svc start keepalived && ${TRANSLATES}`,
    caughtBy: 'table.snat',
    seen: /^no such service/,
  },
];

interface Report {
  readonly results: readonly (ReportedCheck & { readonly step: string })[];
}

describe.skipIf(missing !== undefined)(`SNAT configured by keepalived (${missing ?? 'build available'})`, () => {
  const report = () => mkdtempSync(join(folder, 'c-'));
  beforeAll(async () => {
    await labOk(['up', writeLab(folder, { ...snatLab(CHANGED), scenario: [{ contract: 'out1' }] })]);
  });
  afterAll(async () => {
    await labOk(['down', CHANGED]);
  });

  it.each(CONTROLS)('$caughtBy fails when $broken', async ({ by, mended, caughtBy, seen }) => {
    await labOk(['exec', CHANGED, 'lb', '--', 'sh', '-ec', by]);
    const { stdout } = await lab(['test', CHANGED, '--json', '--report', report()]);
    await labOk(['exec', CHANGED, 'lb', '--', 'sh', '-ec', mended]);
    const { results } = JSON.parse(stdout) as Report;
    expect(results.find((r) => r.id === caughtBy && r.verdict === 'failed')?.actual ?? '', stdout).toMatch(seen);
  });

  it('passes again after all repairs', async () => {
    await labOk(['test', CHANGED, '--retries', '2', '--report', report()]);
  });
});
