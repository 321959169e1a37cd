/** A production dpvs.conf, and a script that takes options. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { listProblems } from '../support/cli.ts';
import { writeOwnFiles } from '../support/own-files.ts';
import { expectOutput, type Variant } from '../support/variant.ts';

const FIXTURES = 'test/fixtures/dpvs';

const LAB_FILE = `lab: options-conf
driver: dpvs
segments: { lan: 10.7.0.0/24 }
nodes:
  client: { kind: client, lan: 10.7.0.9 }
  lb: { kind: director, lan: 10.7.0.1, lips: [10.7.0.200], dpvs_conf: dpvs.conf }
  rs1: { kind: realserver, lan: 10.7.0.21 }
services:
  web: { vip: 10.7.0.80, port: 80, mode: fnat, reals: { rs1: 1 }, synproxy: true }
  proxied: { vip: 10.7.0.80, port: 81, mode: fnat, reals: { rs1: 1 }, proxy_protocol: v1 }
scenario:
  - contract: web
  - run: { on: client, command: "(sleep 2; echo) | nc -w 3 10.7.0.80 81 > /dev/null 2>&1 &", title: a client is silent }
    probe: false
  - run: { on: rs1, command: "ss -Htni 'sport = 81'", matches: "^ESTAB(?![\\\\s\\\\S]*bytes_received)", within: 1s }
    probe: false
  - run: { on: rs1, command: "ss -Htni 'sport = 81'", matches: "bytes_received:4\\\\d", within: 3s }
    probe: false
`;

function writeWithConf(folder: string, conf: string): readonly string[] {
  writeOwnFiles(folder, { 'dpvs.conf': conf, 'lab.yaml': LAB_FILE });
  return [folder, '--bail'];
}

function testScript(title: string, args: string, code: number, pattern: RegExp): Variant {
  return {
    title: `a script with ${title}`,
    needsDpvs: true,
    write(folder) {
      copyFileSync(join(FIXTURES, 'with-options.sh'), join(folder, 'with-options.sh'));
      return ['with-options.sh', '--bail', '--grep', 'forwards|translates', ...(args ? ['--args', args] : [])];
    },
    verify: expectOutput(code, pattern),
  };
}

/** Writes a one-arm Full-NAT director whose server is in another subnet, and tests only whether it forwards. */
function writeOneArmDirector(folder: string, lip: string): readonly string[] {
  const conf = `local_address_group inside {
  ${lip}
}
vrrp_instance VI_1 {
  interface ${lip.includes('dpdk0') ? 'dpdk0.kni' : 'eth0'}
  virtual_router_id 51
  priority 100
  virtual_ipaddress {
    10.7.0.100
  }
}
virtual_server 10.7.0.100 80 {
  lb_algo rr
  lb_kind FNAT
  protocol TCP
  laddr_group_name inside
  real_server 10.8.0.21 80 {
    weight 1
  }
}
`;
  writeOwnFiles(folder, { 'keepalived.conf': conf });
  return ['keepalived.conf', '--grep', 'forwards'];
}

export const DPVS_FILE_VARIANTS: readonly Variant[] = [
  {
    title: "a production dpvs.conf runs with the lab's hardware",
    needsDpvs: true,
    write: (folder) => writeWithConf(folder, readFileSync(join(FIXTURES, 'dpvs.conf'), 'utf8')),
    verify({ results, stdout }) {
      expect(listProblems({ results })).toEqual([]);
      expect(results.find(({ id }) => id === 'service.synproxy')?.expected).toContain("the client's own window");
      expect(stdout).toContain('dpvs.conf:33 flow_enable, by no flow rules, which virtual NICs lack');
    },
  },
  {
    title: 'DPVS rejects a keyword and a value',
    needsDpvs: true,
    write: (folder) => writeWithConf(folder, 'ipv4_defs {\n  default_ttl 999\n  forwardign on\n}\n'),
    verify: ({ results }) =>
      expect(listProblems({ results })[0]).toMatch(/^configuration\.clean lb: invalid inet_def_ttl 999.*forwardign$/),
  },
  {
    title: "a file for Alibaba's LVS forwards to a server behind the router",
    needsDpvs: true,
    write: (folder) => writeOneArmDirector(folder, '10.7.0.9'),
    verify: expectOutput(3, /passed service\.responds/),
  },
  {
    title: 'a missing dpdk_interface is not put down to a missing tracker',
    needsDpvs: true,
    write: (folder) => writeOneArmDirector(folder, '10.7.0.9 dpdk0'),
    verify: ({ diagnoses: [first] }) => expect(first?.summary).toMatch(/has no dpdk_interface/),
  },
  testScript('no arguments', '', 2, /sets up no service without arguments/),
  testScript('a VIP on a KNI device', '-b 10.7.0.22:80', 0, /rs2/),
  testScript('a server without a port', '-b 10.7.0.22', 1, /FAILED table\.servers/),
  testScript('six SNAT addresses', '-s 0', 0, /translates/),
  testScript('no port pool on the last SNAT address', '-s 6', 1, /113\.6\/24 on dpdk1 has no port pool/),
  testScript('SNAT for a tunnel', '-t', 0, /translates/),
];
