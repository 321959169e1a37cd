import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { keepReport, type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import type { ReportedCheck } from '../../support/negative.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const BROKEN_LAB = 'negative-snat';
const HOOKS_LAB = 'negative-hooks';
const folder = setUpLabSuite('dpvs-snat', (name) => name === BROKEN_LAB || name === HOOKS_LAB);

/** Returns a renamed copy of the lab in which keepalived sets up SNAT. */
function buildSnatLab(name: string, change: (text: string) => string = (text) => text): LabFile {
  const file = parse(readFileSync('labs/snat-keepalived/lab.yaml', 'utf8'), { merge: true }) as LabFile;
  return { ...(parse(change(stringify(file, { aliasDuplicateObjects: false }))) as LabFile), lab: name };
}

/** Commands that break and repair a running director, and the check that must detect the problem. */
interface SnatNegativeTest {
  readonly broken: string;
  readonly breakCommand: string;
  readonly repairCommand: string;
  readonly caughtBy: string;
  readonly actual: RegExp;
}

const TCP_MATCH = '-H proto=tcp,src-range=192.168.100.1-192.168.100.254,oif=dpdk0';
const OTHER_MATCH = '-H proto=tcp,src-range=192.168.7.1-192.168.7.254,oif=dpdk0';
const buildWaitCommand = (command: string) => `timeout 30 sh -c 'until ${command}; do sleep 0.1; done'`;
/** Waits until the SNAT address is healthy: every service lists it, and keepalived's hook has added it to dpdk0. */
const WAIT_FOR_SNAT = buildWaitCommand('[ "$(ipvsadm -ln | grep -c SNAT)" = 3 ] && dpip addr show | grep -q 123.1.2.3');
const NEGATIVE_TESTS: readonly SnatNegativeTest[] = [
  {
    broken: 'the service uses the wrong scheduler',
    breakCommand: `ipvsadm -E ${TCP_MATCH} -s wlc`,
    repairCommand: `ipvsadm -E ${TCP_MATCH} -s rr`,
    caughtBy: 'table.snat',
    actual: /oif=dpdk0 wlc →/,
  },
  {
    broken: 'the director also translates another network',
    breakCommand: `ipvsadm -A -s rr ${OTHER_MATCH}`,
    repairCommand: `ipvsadm -D ${OTHER_MATCH}`,
    caughtBy: 'table.services',
    actual: /from=192\.168\.7\.1-192\.168\.7\.254/,
  },
  {
    broken: 'the SNAT address has no port pool (sapool)',
    breakCommand: 'dpip addr del 123.1.2.3/24 dev dpdk0 && dpip addr add 123.1.2.3/24 dev dpdk0',
    repairCommand: 'dpip addr del 123.1.2.3/24 dev dpdk0 && dpip addr add 123.1.2.3/24 dev dpdk0 sapool',
    caughtBy: 'nodes.config',
    actual: /123\.1\.2\.3\/24 on dpdk0 has no port pool/,
  },
  {
    broken: 'the SNAT address is unhealthy',
    breakCommand: `touch /run/aside && ${buildWaitCommand('! ipvsadm -ln | grep -q SNAT')}`,
    repairCommand: `rm /run/aside && ${WAIT_FOR_SNAT}`,
    caughtBy: 'table.snat',
    actual: /oif=dpdk0 rr → no address/,
  },
  {
    broken: 'keepalived is stopped',
    breakCommand: 'svc stop keepalived',
    repairCommand: `svc start keepalived && ${WAIT_FOR_SNAT}`,
    caughtBy: 'table.snat',
    actual: /^no such service/,
  },
];

interface Report {
  readonly results: readonly (ReportedCheck & { readonly step: string })[];
}

describe.skipIf(skipReason !== undefined)(`SNAT configured by keepalived (${skipReason ?? 'build available'})`, () => {
  const createReportFolder = () => mkdtempSync(join(folder, 'c-'));
  beforeAll(async () => {
    await runLabOk(['up', writeLab(folder, { ...buildSnatLab(BROKEN_LAB), scenario: [{ contract: 'out1' }] })]);
  });
  afterAll(async () => {
    await runLabOk(['down', BROKEN_LAB]);
  });

  it.each(NEGATIVE_TESTS)('$caughtBy fails when $broken', async ({ breakCommand, repairCommand, caughtBy, actual }) => {
    await runLabOk(['exec', BROKEN_LAB, 'lb', '--', 'sh', '-ec', breakCommand]);
    const report = createReportFolder();
    const { stdout } = await runLab(['test', BROKEN_LAB, '--json', '--report', report]);
    keepReport(report, `dpvs-snat-${NEGATIVE_TESTS.findIndex((test) => test.breakCommand === breakCommand)}`);
    await runLabOk(['exec', BROKEN_LAB, 'lb', '--', 'sh', '-ec', repairCommand]);
    const { results } = JSON.parse(stdout) as Report;
    expect(results.find((r) => r.id === caughtBy && r.verdict === 'failed')?.actual ?? '', stdout).toMatch(actual);
  });

  it('passes again after all repairs', async () => {
    await runLabOk(['test', BROKEN_LAB, '--retries', '2', '--report', createReportFolder()]);
  });
});
