import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { type LabFile, writeLab } from '../support/cli.ts';
import type { Variant } from '../support/variant.ts';

/** A command that breaks a running director, and the check that must detect the problem. */
interface SnatNegativeTest extends Pick<Variant, 'live'> {
  readonly broken: string;
  readonly breakCommand: string;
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
    caughtBy: 'table.snat',
    actual: /oif=dpdk0 wlc →/,
  },
  {
    broken: 'the director also translates another network',
    breakCommand: `ipvsadm -A -s rr ${OTHER_MATCH}`,
    caughtBy: 'table.services',
    actual: /from=192\.168\.7\.1-192\.168\.7\.254/,
  },
  {
    broken: 'the SNAT address has no port pool (sapool)',
    breakCommand: 'dpip addr del 123.1.2.3/24 dev dpdk0 && dpip addr add 123.1.2.3/24 dev dpdk0',
    caughtBy: 'nodes.config',
    actual: /123\.1\.2\.3\/24 on dpdk0 has no port pool/,
  },
  {
    broken: 'the SNAT address is unhealthy',
    breakCommand: `touch /run/aside && ${buildWaitCommand('! ipvsadm -ln | grep -q SNAT')}`,
    caughtBy: 'table.snat',
    actual: /oif=dpdk0 rr → no address/,
  },
  {
    broken: 'keepalived is stopped',
    breakCommand: 'svc stop keepalived',
    caughtBy: 'table.snat',
    actual: /^no such service/,
  },
];

export const DPVS_SNAT_VARIANTS = NEGATIVE_TESTS.map(
  ({ broken, breakCommand, caughtBy, actual, live }): Variant => ({
    title: `${caughtBy} fails when ${broken}`,
    live,
    fails: [caughtBy],
    needsDpvs: true,
    write(folder) {
      const file = parse(readFileSync('labs/snat-keepalived/lab.yaml', 'utf8'), { merge: true }) as LabFile;
      return [writeLab(folder, { ...file, scenario: [{ contract: 'out1' }] })];
    },
    changes: [['lb', 'sh', '-ec', `${WAIT_FOR_SNAT}; ${breakCommand}`]],
    verify: ({ results, output }) =>
      expect(results.find((r) => r.id === caughtBy && r.verdict === 'failed')?.actual, output).toMatch(actual),
  }),
);
