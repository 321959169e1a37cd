// FTP and HTTP/3, whose services can greet a client or pass a datagram although no transfer works.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { stringify } from 'yaml';
import type { Variant, WarningSite } from '../support/variant.ts';
import { type WarningRole, withWarningRole } from '../support/warning-pairs.ts';

interface ProtocolCase extends Pick<Variant, 'title' | 'fails' | 'live'>, WarningRole {
  /** The files by their paths. The argument of `lab test` is the lab file, or else each top-level entry. */
  readonly files: Readonly<Record<string, string>>;
  readonly exitCode: number;
  readonly output: RegExp;
  /** Matches the summary, the line and the hint of the first diagnosis. */
  readonly cause?: RegExp;
}

const VIP = '192.0.2.100';
const LOAD_HELPER = 'modprobe ip_vs_ftp';

function renderScript(port: number, ...commands: readonly string[]): string {
  return `#!/bin/sh
${commands.join('\n')}
sysctl -w net.ipv4.ip_forward=1
ip address add ${VIP}/32 dev lo
ipvsadm -A -t ${VIP}:${port} -s rr
ipvsadm -a -t ${VIP}:${port} -r 10.21.0.2:21 -m
ipvsadm -a -t ${VIP}:${port} -r 10.21.0.3:21 -m
`;
}

interface FtpLab {
  readonly service?: object;
  readonly loadsHelper?: boolean;
  /** Lines of a vsftpd.conf for the server. */
  readonly settings?: readonly string[];
}

function renderFtpLab({ service, loadsHelper, settings }: FtpLab): ProtocolCase['files'] {
  const server = { kind: 'realserver', lan: '10.21.0.2', routes: { default: '10.21.0.1' } };
  const lab = {
    lab: 'ftp',
    segments: { wan: '192.0.2.0/24', lan: '10.21.0.0/24' },
    nodes: {
      // With this route, a data connection that avoids the VIP would work.
      client: { kind: 'client', wan: '192.0.2.48', routes: { default: '192.0.2.1' } },
      lb: { kind: 'director', wan: '192.0.2.1', lan: '10.21.0.1', ...(loadsHelper && { setup: './helper.sh' }) },
      rs1: { ...server, ...(settings && { files: { '/etc/vsftpd.conf': './vsftpd.conf' } }) },
    },
    services: { ftp: { vip: VIP, port: 21, mode: 'nat', reals: { rs1: 1 }, ...service } },
    scenario: [{ contract: 'ftp' }],
  };
  const conf = ['listen=YES', 'anonymous_enable=YES', 'connect_from_port_20=YES', ...(settings ?? [])];
  return { 'lab.yaml': stringify(lab), 'helper.sh': `${LOAD_HELPER}\n`, 'vsftpd.conf': `${conf.join('\n')}\n` };
}

function renderVirtualServer(port: number, settings: string): string {
  const servers = ['192.0.2.11', '192.0.2.12'].map((address) => `  real_server ${address} ${port} {\n  }\n`);
  return `virtual_server ${VIP} ${port} {\n  lvs_method DR\n  ${settings}\n${servers.join('')}}\n`;
}

function renderInterfaces(address: string, ...commands: readonly string[]): string {
  return `auto eth0\niface eth0 inet static\n  address ${address}/24\n  gateway 192.0.2.1\n  ${commands.join('\n  ')}\n`;
}

function renderServerHost(name: string, address: string, setting: string): ProtocolCase['files'] {
  return {
    [`hosts/${name}/etc/network/interfaces`]: renderInterfaces(address, `up ip address add ${VIP}/32 dev lo`),
    [`hosts/${name}/etc/sysctl.conf`]: 'net.ipv4.conf.all.arp_ignore=1\nnet.ipv4.conf.all.arp_announce=2\n',
    [`hosts/${name}/etc/vsftpd.conf`]: `listen=YES\nanonymous_enable=YES\nconnect_from_port_20=YES\n${setting}\n`,
  };
}

const TLS_SETTINGS = [
  'ssl_enable=YES',
  'allow_anon_ssl=YES',
  'rsa_cert_file=/lab/tls/cert.pem',
  'rsa_private_key_file=/lab/tls/key.pem',
];
const PERSISTENT = 'protocol TCP\n  lvs_sched rr\n  persistence_timeout 60';
const ALL_MODES_PASS = /^passed ftp.pasv.*^passed ftp.epsv.*^passed ftp.active/ms;

const NO_FTP_HELPER: WarningSite = { warning: 'no-ftp-helper', step: 'forwards traffic', check: 'ftp.active' };
const ACTIVE_FTP_REFUSED: WarningSite = { ...NO_FTP_HELPER, warning: 'active-ftp-refused' };

const CASES: readonly ProtocolCase[] = [
  {
    title: 'a script loads ip_vs_ftp',
    files: { 'director.sh': renderScript(21, 'for name in ip_vs ip_vs_ftp; do modprobe $name; done') },
    exitCode: 0,
    output: ALL_MODES_PASS,
  },
  {
    title: 'NAT without ip_vs_ftp or persistence',
    files: renderFtpLab({}),
    fails: ['ftp.pasv', 'ftp.epsv'],
    exitCode: 1,
    output: /^failed ftp.pasv ftp: .*data connections use 10.21.0.2 instead of the VIP/m,
    cause: /ip_vs_ftp is not loaded, so PASV tells the client to connect to 10.21.0.2/,
  },
  {
    title: 'FTP on another port than the helper watches',
    files: { 'director.sh': renderScript(2121, LOAD_HELPER) },
    exitCode: 1,
    output: /^failed ftp.pasv/m,
    cause: /only on port 21.*director.sh:2.*ports=2121.*connection tracking/s,
  },
  {
    title: 'the helper watches another port without connection tracking',
    files: { 'director.sh': renderScript(2121, `${LOAD_HELPER} ports=21,2121`) },
    exitCode: 1,
    output: /^failed ftp.pasv/m,
    cause: /has not replaced 10.21.0.\d.*connection tracking/s,
  },
  {
    title: 'pasv_address with ip_vs_ftp',
    files: renderFtpLab({ loadsHelper: true, service: { persistence: '60s' }, settings: [`pasv_address=${VIP}`] }),
    exitCode: 1,
    output: /^failed ftp.pasv.*^passed ftp.epsv/ms,
    cause: /pasv_address and ip_vs_ftp exclude each other.*vsftpd.conf:4.*needs persistence/s,
  },
  {
    title: 'pasv_address with persistence',
    files: renderFtpLab({
      service: { persistence: '60s' },
      settings: [`pasv_address=${VIP}`],
    }),
    exitCode: 0,
    output: /^passed ftp.pasv.*^passed ftp.epsv.*^warning ftp.active [^\n]*needs ip_vs_ftp/ms,
    warns: NO_FTP_HELPER,
  },
  {
    title: 'ip_vs_ftp takes the place of pasv_address',
    files: renderFtpLab({ loadsHelper: true, service: { persistence: '60s' }, settings: [] }),
    exitCode: 0,
    output: ALL_MODES_PASS,
    cures: NO_FTP_HELPER,
  },
  {
    title: 'active FTP from an ephemeral port',
    fails: ['ftp.active'],
    files: renderFtpLab({ loadsHelper: true, settings: ['connect_from_port_20=NO'] }),
    exitCode: 1,
    output: /^passed ftp.epsv.*^failed ftp.active/ms,
    cause: /translates only port 20.*connect_from_port_20=YES/s,
  },
  {
    title: 'a server refuses active FTP',
    files: renderFtpLab({ loadsHelper: true, settings: ['port_enable=NO'] }),
    exitCode: 0,
    output: /^warning ftp.active ftp: .*the servers refuse active FTP/m,
    warns: ACTIVE_FTP_REFUSED,
  },
  {
    title: 'a server allows active FTP',
    files: renderFtpLab({ loadsHelper: true, settings: ['port_enable=YES'] }),
    exitCode: 0,
    output: ALL_MODES_PASS,
    cures: ACTIVE_FTP_REFUSED,
  },
  {
    title: 'a server announces an old address',
    files: renderFtpLab({ service: { persistence: '60s' }, settings: ['pasv_address=192.0.2.99'] }),
    exitCode: 1,
    output: /^failed ftp.pasv/m,
    cause: /rs1, the server tells clients to connect to 192.0.2.99.*vsftpd.conf:4/s,
  },
  {
    title: 'FTP over TLS with ip_vs_ftp',
    files: renderFtpLab({ loadsHelper: true, settings: TLS_SETTINGS }),
    exitCode: 1,
    output: /^failed ftp.pasv/m,
    cause: /cannot read a control connection that uses TLS/,
  },
  {
    title: 'the last passive port is not forwarded',
    files: {
      ...renderFtpLab({
        loadsHelper: true,
        service: { persistence: '60s', ftp: { modes: ['epsv'] } },
        settings: ['pasv_min_port=50000', 'pasv_max_port=59999'],
      }),
      // In place of the helper.
      'helper.sh': `tc qdisc add dev eth0 clsact
tc filter add dev eth0 ingress protocol ip u32 match ip dport 59999 0xffff action drop\n`,
    },
    exitCode: 1,
    output: /^failed ftp.epsv ftp: some transfers with EPSV fail: the servers can choose port 59999,/m,
  },
  {
    title: 'one of two servers refuses active FTP',
    files: {
      'hosts/lb1/etc/keepalived/keepalived.conf': renderVirtualServer(21, PERSISTENT),
      'hosts/lb1/etc/network/interfaces': renderInterfaces('192.0.2.2', `up ip address add ${VIP}/32 dev eth0`),
      ...renderServerHost('rs1', '192.0.2.11', 'port_enable=YES'),
      ...renderServerHost('rs2', '192.0.2.12', 'port_enable=NO'),
    },
    exitCode: 1,
    output: /^failed ftp.active [^\n]* from rs2 failed: the server replied "550/m,
  },
  {
    title: 'a server refuses anonymous users',
    files: renderFtpLab({ loadsHelper: true, settings: ['anonymous_enable=NO', 'local_enable=YES'] }),
    exitCode: 3,
    output: /^inconclusive ftp.pasv ftp: .*530.*set ftp.user/m,
  },
  {
    title: 'FTP with direct routing and no persistence',
    files: { 'keepalived.conf': renderVirtualServer(21, 'protocol TCP\n  lvs_sched rr') },
    exitCode: 1,
    output: /^failed ftp.pasv.*^failed ftp.epsv [^\n]*after "229/ms,
    cause: /is not persistent/,
  },
  {
    title: 'FTP with direct routing and persistence',
    files: { 'keepalived.conf': renderVirtualServer(21, PERSISTENT) },
    exitCode: 0,
    output: ALL_MODES_PASS,
  },
  {
    title: 'FTP with direct routing and a service for port 20',
    files: { 'keepalived.conf': renderVirtualServer(20, PERSISTENT) + renderVirtualServer(21, PERSISTENT) },
    exitCode: 1,
    output: /^passed ftp.pasv.*^passed ftp.epsv.*^failed ftp.active/ms,
    cause: /the service on port 20 has sent the data connection.*keepalived.conf:1 /s,
  },
  {
    title: 'FTP with a mark for its passive ports',
    files: {
      'director.sh': `#!/bin/sh
ipvsadm -A -f 21 -s rr -p 60
ipvsadm -a -f 21 -r 192.0.2.11 -g
ipvsadm -a -f 21 -r 192.0.2.12 -g
`,
      'rules.v4': `*mangle
-A PREROUTING -d ${VIP}/32 -p tcp -m tcp --dport 20:21 -j MARK --set-mark 21
-A PREROUTING -d ${VIP}/32 -p tcp -m tcp --dport 10000:20000 -j MARK --set-mark 21
COMMIT
`,
    },
    exitCode: 0,
    output: ALL_MODES_PASS,
  },
  {
    title: 'HTTP/3 with one-packet scheduling',
    // Encrypted packets make a large recording.
    live: true,
    files: { 'keepalived.conf': renderVirtualServer(443, 'protocol UDP\n  lvs_sched rr\n  ops') },
    exitCode: 1,
    output: /^failed service.responds/m,
    cause: /QUIC, whose handshake needs them all on one.*keepalived.conf:5.*sh or mh/s,
  },
  {
    title: 'a director drops the first datagram of a browser',
    live: true,
    files: {
      'keepalived.conf': renderVirtualServer(443, 'protocol UDP\n  lvs_sched rr'),
      'rules.v4': '*filter\n-A INPUT -p udp -m length --length 1250:65535 -j DROP\nCOMMIT\n',
    },
    exitCode: 1,
    output: /^passed service.responds.*^failed service.integrity/ms,
  },
  {
    title: 'HTTP/3 with one-packet scheduling and a hash',
    live: true,
    files: { 'keepalived.conf': renderVirtualServer(443, 'protocol UDP\n  lvs_sched sh\n  ops') },
    exitCode: 0,
    output: /^passed service.responds.*^passed dr.reply.*^passed service.integrity/ms,
  },
];

function toVariant({ files, exitCode, output, cause, warns, cures, ...rest }: ProtocolCase): Variant {
  const variant: Variant = {
    ...rest,
    write(folder) {
      for (const [path, text] of Object.entries(files)) {
        mkdirSync(dirname(join(folder, path)), { recursive: true });
        writeFileSync(join(folder, path), text);
      }
      const entries = new Set(Object.keys(files).map((path) => path.replace(/\/.*/, '')));
      return [...(entries.has('lab.yaml') ? ['lab.yaml'] : entries), '--grep', 'forwards traffic'];
    },
    verify: (outcome) => verifyOutcome(outcome, { exitCode, output, ...(cause && { cause }) }),
  };
  return withWarningRole(variant, { warns, cures });
}

function verifyOutcome(
  { code, output, diagnoses: [diagnosis] }: Parameters<Variant['verify']>[0],
  expected: Pick<ProtocolCase, 'exitCode' | 'output' | 'cause'>,
): void {
  expect(output).toMatch(expected.output);
  expect(code, output).toBe(expected.exitCode);
  if (expected.cause)
    expect([diagnosis?.summary, diagnosis?.source, diagnosis?.hint].join('\n')).toMatch(expected.cause);
}

/** Runs a further file of a bundled lab. The FTP lab changes its clock, and those with HTTP/3 would make large recordings. */
function defineLabVariant(lab: string, file: string, expected: Parameters<typeof verifyOutcome>[1]): Variant {
  return {
    title: `${file} of ${lab}`,
    live: true,
    needsDpvs: file === 'dpvs.yaml',
    write(folder) {
      cpSync(join('labs', lab), folder, { recursive: true });
      return [file];
    },
    verify: (outcome) => verifyOutcome(outcome, expected),
  };
}

export const PROTOCOL_VARIANTS: readonly Variant[] = [
  ...CASES.map(toVariant),
  defineLabVariant('nat-ftp', 'broken.yaml', {
    exitCode: 1,
    // In virtual time, lb2 would have the module of lb1, and pass.
    output: /^passed ftp.pasv.*^failed ftp.pasv/ms,
    cause: /lb2, ip_vs_ftp is not loaded/,
  }),
  defineLabVariant('dr-http3', 'broken.yaml', {
    exitCode: 1,
    output: /^failed fault.outage quic: .*open connections survived/m,
    cause: /the scheduler rr has moved a QUIC connection from rs\d to rs\d/,
  }),
  defineLabVariant('dr-http3', 'dpvs.yaml', { exitCode: 0, output: /^passed fnat.source.*^passed fault.outage/ms }),
];
