// Clusters whose network or firewall keeps adverts, addresses or connections from moving.
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Variant } from '../support/variant.ts';

/** A new or existing file of the lab, a pattern and its replacement. */
type Edit = readonly [string, RegExp, string];

interface NetworkCase extends Pick<Variant, 'title' | 'live' | 'fails'> {
  readonly source: string;
  /** The only step of the scenario, in YAML. */
  readonly step: string;
  readonly edits: readonly Edit[];
  readonly output: RegExp;
  /** Defaults to 1. */
  readonly exitCode?: number;
  readonly diagnosis?: RegExp;
}

const CLOUD = 'labs/cloud-floating-ip';

function editBoth(pattern: RegExp, replacement = ''): readonly Edit[] {
  return ['lb1.conf', 'lb2.conf'].map((file) => [file, pattern, replacement]);
}

const DIRECT_ROUTING_BEHIND_FIREWALLD: readonly Edit[] = [
  ['lab.yaml', /^ +(lb2|programs|haproxy|VI):.*\n|^vrrp:/gm, ''],
  ['lab.yaml', /kind: host(.*), serve: \S+/g, 'kind: realserver$1'],
  ['lab.yaml', /port: 80/, '$&, mode: dr, reals: { rs1: 1, rs2: 1 }'],
];

const CASES: readonly NetworkCase[] = [
  {
    title: 'multicast VRRP in a cloud',
    source: CLOUD,
    step: 'contract: VI',
    edits: editBoth(/unicast_src_ip[^}]+\}/),
    output: /^failed vrrp.master VI: lb\d .* and lb\d /m,
    diagnosis: /by multicast, which the cloud segment vpc does not deliver/,
  },
  {
    title: 'no notify script in a cloud',
    source: CLOUD,
    step: 'fault: kill:lb1',
    edits: editBoth(/notify_master.*/g),
    output: /^failed failover.outage .*did not recover/m,
    diagnosis: /^On lb2, VI is master, but .* still delivers 10.60.0.100 to lb1/,
  },
  {
    title: 'a split brain strands a floating address',
    source: CLOUD,
    step: 'fault: partition:lb1+lb2',
    edits: editBoth(/notify_master_rx_lower_pri.*/),
    output: /^failed \w+.outage .*did not recover/m,
    diagnosis: /^On lb1, VI is master, but .* still delivers 10.60.0.100 to lb2/,
  },
  {
    title: 'a backup takes a floating address',
    source: CLOUD,
    step: 'contract: VI',
    edits: [
      ['lb1.conf', /notify_master.*/g, ''],
      ['lb2.conf', /notify_master /, 'notify '],
    ],
    output: /^failed vip.assigned .* assigned to lb2; the active director is lb1/m,
    diagnosis: /still delivers 10.60.0.100 to lb2/,
    fails: ['vip.assigned'],
  },
  {
    title: 'the script that assigns an address has a syntax error',
    source: CLOUD,
    step: 'contract: VI',
    edits: [['assign.sh', /^floating-ip/m, 'if $&']],
    output: /^failed script.works .*its interpreter rejects it/m,
    fails: ['script.works'],
  },
  {
    title: 'direct routing in a cloud',
    source: 'labs/dr-one-arm',
    step: 'contract: web',
    edits: [['lab.yaml', /lan: (\S+\/24)/, 'lan: { subnet: $1, cloud: true }']],
    output: /^failed service.responds web/m,
    diagnosis: /web forwards by MAC address/,
  },
  {
    title: 'adverts stay on the interface of the instance',
    source: 'test/fixtures/verdicts/adverts-on-other-link',
    step: 'fault: drop-egress:lb1@lan',
    edits: editBoth(/state BACKUP/, 'interface eth0'),
    output: /^passed failover.master VI/m,
    exitCode: 0,
  },
  {
    title: 'a firewall drops adverts on the heartbeat link',
    source: 'test/fixtures/verdicts/adverts-on-other-link',
    step: 'contract: VI',
    edits: [
      ['lab.yaml', /keepalived: .\/lb2.conf/, '$&, needs: [netfilter], setup: ./firewall.sh'],
      ['firewall.sh', /^/, 'iptables -A INPUT -i eth1 -p 112 -j DROP\n'],
    ],
    output: /^failed vrrp.master VI: lb\d .* and lb\d /m,
    diagnosis: /-j DROP/,
  },
  {
    title: 'firewalld rejects VRRP',
    source: 'labs/firewalld',
    step: 'contract: VI',
    edits: [['public.xml', /<protocol.*/, '']],
    output: /^failed vrrp.master VI: lb\d .* and lb\d /m,
    diagnosis: /firewalld/,
  },
  {
    title: 'firewalld breaks uploads through direct routing',
    source: 'labs/firewalld',
    step: 'contract: web',
    // The uploads fail with Debian's stock kernel, and arrive with that of virtual time.
    edits: [...DIRECT_ROUTING_BEHIND_FIREWALLD, ['lab.yaml', /kind: director/, '$&\n    kernel: qemu']],
    output: /^failed service.integrity web/m,
    diagnosis: /firewalld drops packets of IPVS connections as invalid/,
  },
  {
    title: 'firewalld drops closes through direct routing',
    source: 'labs/firewalld',
    step: 'contract: web',
    edits: DIRECT_ROUTING_BEHIND_FIREWALLD,
    output: /^failed traffic.closes web/m,
    diagnosis: /firewalld drops packets of IPVS connections as invalid/,
  },
  {
    title: 'conntrackd never commits',
    source: 'labs/conntrackd',
    step: 'fault: { inject: kill:lb1, flow: survives, flows: 4 }',
    edits: [['notify.sh', /conntrackd -c.*/, '']],
    output: /^failed failover.outage web: .* 0 of \d+ /m,
  },
];

export const NETWORK_VARIANTS = CASES.map(
  ({ source, step, edits, output: expected, exitCode = 1, diagnosis, ...rest }): Variant => ({
    ...rest,
    write(folder) {
      cpSync(source, folder, { recursive: true });
      const scenario: Edit = ['lab.yaml', /\nscenario:.*|$/s, `\nscenario:\n  - ${step}\n`];
      for (const [file, pattern, replacement] of [...edits, scenario]) {
        const path = join(folder, file);
        writeFileSync(path, readFileSync(path, { encoding: 'utf8', flag: 'a+' }).replace(pattern, replacement));
      }
      return [folder];
    },
    verify({ code, output, diagnoses }) {
      expect(output).toMatch(expected);
      expect(code, output).toBe(exitCode);
      if (diagnosis) expect(diagnoses[0]?.summary).toMatch(diagnosis);
    },
  }),
);
