import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { getRefusingServerBudget, getSilentServerBudget } from '../../../../src/cluster/faults/server-effects.ts';
import { buildNodeConfig } from '../../../../src/cluster/provision/build-node-config.ts';
import { listKernelFeatures } from '../../../../src/cluster/provision/kernel-requirements.ts';
import { listHostFolders } from '../../../../src/config/hosts/folder.ts';
import { importLab } from '../../../../src/config/import/render-lab.ts';
import { type ReadOptions, readLab } from '../../../../src/config/read.ts';
import { findFreeAddresses } from '../../../../src/core/model/client-addresses.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import {
  getNode,
  getNodeAddresses,
  getPrimaryClient,
  listDirectCables,
  listServices,
} from '../../../../src/core/model/lookup.ts';
import { readFileText } from '../../../../src/nodes/base/node-config.ts';
import { buildConfigurationChecks } from '../../../../src/verify/checks/configuration/configuration.ts';
import { excuseInventedParts } from '../../../../src/verify/checks/invented-parts.ts';
import { findSuspectedPart } from '../../../../src/verify/diagnosis/invented-cause.ts';
import { listNodeTexts } from '../../../../src/verify/diagnosis/line-changes.ts';
import {
  buildFirewallHosts,
  buildRemoteServerHosts,
  DR_HOSTS,
  type Files,
  formatInterface,
  NAT_HOSTS,
  PROXY_HOSTS,
  TWO_ROLE_HOSTS,
  writeFiles,
} from '../../../support/host-folders.ts';
import { importFixture, traceScriptsAs } from '../../../support/import-fixtures.ts';
import { listExcuses } from '../../../support/invented-parts.ts';
import { renderInstance, renderVirtualServer } from '../../../support/keepalived-configs.ts';
import { buildRecording, logEntry } from '../../../support/recording.ts';
import { runInShell } from '../../../support/shells.ts';

function load(files: Files, edit = (yaml: string) => yaml, options: ReadOptions = {}): Lab {
  const folder = writeFiles(mkdtempSync(join(tmpdir(), 'hosts-')), files);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const imported = importLab({
    files: listHostFolders(folder, { allowOutside: false }),
    hasHostFolders: true,
    lab: 'hosts',
    folder,
    allowOutside: false,
  });
  if (!imported.ok) throw new Error(imported.error[0]?.message);
  writeFileSync(join(folder, 'lab.yaml'), edit(imported.value.yaml));
  const lab = readLab(join(folder, 'lab.yaml'), options);
  if (!lab.ok) throw new Error(lab.error[0]?.message);
  return lab.value;
}

describe('a folder for each host', () => {
  it('shortens a long host name by the words that all hosts have', () => {
    const files = Object.entries(buildFirewallHosts()).map(([path, text]) => [`datacentre-${path}`, text]);
    const directors = load(Object.fromEntries(files)).nodes.filter(({ isMirrored }) => isMirrored);
    expect(directors.map(({ name }) => name)).toEqual(['lb1', 'lb2']);
  });

  it('keeps the first word of long host names that differ only in a number', () => {
    const rename = (path: string) => path.replace(/^lb(\d)/, 'lb-0$1-in-the-cellar');
    const files = Object.entries(buildFirewallHosts()).map(([path, text]) => [rename(path), text]);
    const directors = load(Object.fromEntries(files)).nodes.filter(({ isMirrored }) => isMirrored);
    expect(directors.map(({ name }) => name)).toEqual(['lb-01', 'lb-02']);
  });

  it('takes a /31 between two directors for a direct cable', () => {
    const renderInterfaces = (n: number) =>
      formatInterface('ens3', `10.7.0.1${n}/24`) + formatInterface('ens9', `10.7.9.${n - 1}/31`);
    const lab = load({
      ...buildFirewallHosts(),
      'lb1/etc/network/interfaces': renderInterfaces(1),
      'lb2/etc/network/interfaces': renderInterfaces(2),
      ...Object.fromEntries(
        [1, 2].map((n) => [
          `lb${n}/etc/keepalived/keepalived.conf`,
          renderInstance(110 - 10 * n, 'track_interface {\n ens9\n}', 'VI', '10.7.0.100/24').replace('eth0', 'ens3'),
        ]),
      ),
    });
    expect(listDirectCables(lab, 'lb1')).toHaveLength(1);
  });

  it('gives no client an address that a boot script adds', () => {
    const interfaces = formatInterface('ens3', '10.7.0.11/24', 'up ip addr add 10.7.0.51/24 dev ens3');
    const lab = load({ ...buildFirewallHosts(), 'lb1/etc/network/interfaces': interfaces });
    expect(findFreeAddresses(lab, { address: '10.7.0.49', prefix: 24 }, 2)).toEqual(['10.7.0.50', '10.7.0.52']);
  });

  it.each([
    [DR_HOSTS, 'lb1 10.7.0.11; lb2 10.7.0.12; web1 10.7.0.21; web2 10.7.0.22'],
    [NAT_HOSTS, 'lb 10.7.0.11,10.7.1.1; web1 10.7.1.21; web2 10.7.1.22'],
    [PROXY_HOSTS, 'lb1 10.7.0.11; lb2 10.7.0.12; web1 10.7.0.21'],
    [TWO_ROLE_HOSTS, 'lb1 10.7.0.11; lb2 10.7.0.12'],
  ])('gives each node its addresses, and no VIP or ARP setting (%#)', (files, expected) => {
    const lab = load(files);
    const nodes = lab.nodes.filter(({ isMirrored }) => isMirrored);
    expect(nodes.map((node) => `${node.name} ${getNodeAddresses(node)}`).join('; ')).toBe(expected);
    const supplied = nodes.map((node) => buildNodeConfig(lab, node)).map(({ ip, sysctls }) => [ip, sysctls]);
    expect(JSON.stringify(supplied)).not.toMatch(/10\.7\.0\.100|arp_ignore/);
    expect(lab.findings).toEqual([]);
    expect(lab.caveats?.untested?.join()).not.toContain('not applied');
  });

  it.each([
    ['web1/etc/sysctl.d/lvs', 'net.ipv4.ip_forward = 1', '/etc/sysctl.d/lvs'],
    ['web1/etc/rc.local', 'ip address add 10.7.0.100 dev lo', '/etc/rc.local (not executable)'],
    ['web1/usr/local/bin/rs.sh', '#!/bin/sh', '/usr/local/bin/rs.sh'],
    ['web1/etc/network/interfaces.d/vip', 'iface lo:0 inet static\naddress 10.7.0.100/32', 'interfaces.d/vip'],
    ['web1/opt/users', '-> /etc/passwd', '/opt/users'],
    ['web2/etc/systemd/system/multi-user.target.wants/vip.service', undefined, 'vip.service (not enabled'],
  ])('names what has no effect: %s', (path, text, expected) => {
    const lab = load({ ...DR_HOSTS, [path]: text });
    expect(lab.caveats?.untested?.find((line) => line.startsWith('not applied'))).toContain(expected);
    expect(getNode(lab, 'web1').files).not.toHaveProperty(['/opt/users']);
  });

  it.each([
    ['lb1/etc/ufw/ufw.conf', 'ENABLED=yes'],
    ['lb1/etc/default/keepalived', 'DAEMON_ARGS="-C"'],
    ['lb1/etc/systemd/system/keepalived.service', '-> /dev/null'],
    ['web1/etc/cron.d/vip', '@reboot root /root/vip'],
    ['lb1/etc/cron.d/check', '*/5 * * * * root pidof haproxy || systemctl stop keepalived\n'],
    ['lb2/usr/local/bin/alive.sh', undefined],
    ['lb2/etc/hosts', '10.7.0.12 lb2'],
    [
      'web1/etc/network/interfaces',
      formatInterface('eth0', '10.7.0.21/24') + formatInterface('eth7:0', '10.7.0.100/32'),
    ],
  ])('cannot pass with a change of %s', (path, text) => {
    expect(load({ ...PROXY_HOSTS, [path]: text }).findings).toContainEqual(
      expect.objectContaining({ verdict: 'inconclusive' }),
    );
  });

  it.each([
    ['web3/etc/motd', 'hello', 'no file has the address'],
    ['web3/etc/network/interfaces', formatInterface('eth0', '10.7.0.23/24'), 'none forwards to 10.7.0.23'],
  ])('leaves out the host of %s, and tests the rest', (path, text, message) => {
    expect(load({ ...PROXY_HOSTS, [path]: text }).findings).toContainEqual(
      expect.objectContaining({
        subject: 'host web3',
        verdict: 'inconclusive',
        actual: expect.stringContaining(message),
      }),
    );
  });

  it.each([
    ['21', []],
    ['12', [{ verdict: 'inconclusive', actual: expect.stringContaining('in VLAN 12, but lb in VLAN 21') }]],
  ])('compares VLAN %s of a server with that of its director', (id, findings) => {
    const lab = load({
      'lb/etc/ha.d/ldirectord.cf': 'virtual=10.7.0.100:80\n\treal=10.7.0.21:80 gate\n',
      'lb/etc/network/interfaces': formatInterface('eth0.21', '10.7.0.11/24'),
      'web/etc/netplan/lan.yaml': `network: { vlans: { lan: { id: ${id}, link: eth0, addresses: [10.7.0.21/24] } } }`,
    });
    expect(lab.findings).toMatchObject(findings);
  });

  it('gives a host a kernel of its own for a sysctl that nodes would share', () => {
    const lab = load({ ...DR_HOSTS, 'web1/etc/sysctl.d/ct.conf': 'net.netfilter.nf_conntrack_max = 1\n' });
    expect(listKernelFeatures(lab, getNode(lab, 'web1'))).toContain('global-sysctls');
  });

  it.each([
    ['net.core.rmem_max=2500000', true],
    ['net/netfilter/nf_conntrack_max = 1048576', true],
    ['net.core.default_qdisc = fq', true],
    ['net.ipv4.tcp_congestion_control = bbr', true],
    ['net.core.rmem_max=4096', false],
  ])('shares a kernel only if %s tunes it for load', (line, isRaised) => {
    const lab = load({ ...DR_HOSTS, 'web1/etc/sysctl.d/tuning.conf': `${line}\n` });
    expect(listKernelFeatures(lab, getNode(lab, 'web1')).includes('global-sysctls')).toBe(!isRaised);
    expect(lab.caveats?.untested?.some((text) => text.includes('for heavy load')) ?? false).toBe(isRaised);
  });

  it.each([
    ['br_netfilter', false],
    ['ipv6', true],
  ])('needs no arptables for a sysctl of bridges, with the module %s', (module, isRun) => {
    const hook = '  pre-up sysctl net.bridge.bridge-nf-call-arptables=0\n';
    const lab = load({
      ...DR_HOSTS,
      'web1/etc/modules': `${module}\n`,
      'web1/etc/network/interfaces': `auto br0\niface br0 inet static\n  address 10.7.0.21/24\n${hook}`,
    });
    const node = getNode(lab, 'web1');
    expect(node.needs).toEqual([]);
    expect(readFileText(node.setup).includes('bridge-nf-call')).toBe(isRun);
  });

  it.each([
    ['bond0', 'both bridges name the port bond0'],
    ['eth1', 'only DHCP knows the network of br0'],
  ])('joins an interface with DHCP to the subnet of its VIP on %s, and cannot pass', (port, doubt) => {
    const buildHost = (id: number) => ({
      [`lb${id}/etc/keepalived/keepalived.conf`]: `vrrp_instance VI {
  interface br0
  virtual_router_id 7
  priority ${100 - id}
  virtual_ipaddress {
    10.7.0.100
  }
}
`,
      [`lb${id}/etc/network/interfaces`]: `auto br0 br1
iface br0 inet dhcp
  bridge_ports bond0
iface br1 inet static
  address 10.7.0.1${id}/24
  bridge_ports ${port}
`,
    });
    const lab = load({ ...buildHost(1), ...buildHost(2) });
    expect(getNode(lab, 'lb1').interfaces).toMatchObject([{ name: 'br0', addresses: [{ address: '10.7.0.11' }] }]);
    expect(lab.findings).toContainEqual(
      expect.objectContaining({ verdict: 'inconclusive', actual: expect.stringContaining(doubt) }),
    );
  });

  const unit = 'web2/etc/systemd/system/vip.service';
  it.each([
    ['web1/etc/network/interfaces', '10.7.0.1\n', '10.8.0.1\n', 'is in none of its subnets'],
    ['web1/etc/network/interfaces', '10.7.0.1\n', '10.7.0.2\n', "differs from another host's 10.7.0.1"],
    ['web1/etc/network/interfaces', /$/, '  mtu 9000', 'with an MTU of 9000, but lb1 without jumbo frames'],
    [
      'lb2/etc/systemd/network/lan.network',
      /$/,
      '[Route]\nDestination=10.7.0.20/30\nGateway=10.9.0.9',
      "lb2's route to 10.7.0.20/30 via 10.9.0.9: the lab leaves it out",
    ],
    ['web1/etc/network/interfaces', 'auto ens4', '', 'does not bring ens4 up'],
    ['web2/etc/sysconfig/network-scripts/ifcfg-eth0', /$/, 'ONBOOT=no', 'does not bring eth0 up'],
    ['lb1/etc/netplan/10-lan.yaml', '] }', '', 'not valid YAML'],
    ['lb2/etc/systemd/network/lan.network', 'ens3', 'ens9', 'uses ens3, but lb2 has that network on ens9'],
    ['lb2/etc/systemd/network/lan.network', /$/, '[Route]\nType=blackhole', 'does not read'],
    ['web2/etc/sysconfig/nftables.conf', /$/, 'include "/etc/nftables/main.nft"', 'it includes /etc/nftables/main.nft'],
    [unit, /$/, 'User=nobody', 'does not apply User=nobody'],
    [unit, /$/, 'RootDirectory=/srv', 'does not apply RootDirectory=/srv'],
    [unit, /$/, 'ExecStartPost=touch %t/vip', 'does not apply ExecStartPost=touch %t/vip'],
    [unit, /$/, 'ExecStart=', 'does not apply ExecStart='],
    [unit, /$/, 'EnvironmentFile=-/etc/default/vip*', 'does not apply EnvironmentFile=-/etc/default/vip*'],
    [unit, /$/, '[Unit]\nAfter=network.target keepalived.service', 'does not apply After='],
    [unit, /$/, '[Unit]\nConflicts=nginx.service', 'does not apply Conflicts='],
    ['web1/etc/network/interfaces.d/vip', /$/, '  gateway 10.7.0.1', 'has a second gateway'],
    ['lb1/etc/systemd/system/keepalived.service', /$/, 'ExecStart=/bin/sh -c /opt/start', 'has ExecStart=/bin/sh'],
    [`${unit}.d/off.conf`, /$/, '[Service]\nExecStart=', 'off.conf'],
  ])('does not repair %s, with %j changed to %j', (path, before, after, message) => {
    const text = (DR_HOSTS[path] ?? '').replace(before, after);
    const lab = load({ ...DR_HOSTS, 'lb1/etc/hosts': '10.7.0.21 web1\n10.7.0.22 web2\n', [path]: text });
    expect(lab.findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringContaining(message) }]);
  });

  it('supplies no gateway that a server has forgotten', () => {
    expect(getNode(load({ ...NAT_HOSTS, 'web2/etc/rc.local': '#!/bin/sh\n' }), 'web2').routes).toEqual([]);
    const lab = load({ ...DR_HOSTS, 'web1/etc/network/interfaces': formatInterface('ens4', '10.7.0.21/24') });
    expect(readFileText(getNode(lab, 'web1').setup)).toContain('ip route flush');
  });

  it('has a client on each link of the VIPs, instead of a default route', () => {
    const renderService = (vip: string) => renderVirtualServer('', vip, [vip.replace(/100$/, '21')]);
    const lab = load({
      'lb/etc/network/interfaces': [
        formatInterface('eth0', '10.7.0.11/24'),
        formatInterface('eth0:0', '10.7.0.100/24'),
        formatInterface('eth1', '10.8.0.11/24'),
        formatInterface('eth1:0', '10.8.0.100/24'),
      ].join(''),
      'lb/etc/keepalived/keepalived.conf': renderService('10.7.0.100') + renderService('10.8.0.100'),
    });
    expect([getNode(lab, 'lb').routes, lab.findings]).toEqual([[], []]);
    expect(listServices(lab).map((service) => getPrimaryClient(lab, service).name)).toEqual(['client', 'client2']);
  });

  it('cannot pass with a default route that no server has', () => {
    const lab = load({
      ...DR_HOSTS,
      'web1/etc/network/interfaces': `source interfaces.d/*\n${formatInterface('ens4', '10.7.0.21/24')}`,
      'web2/etc/sysconfig/network-scripts/ifcfg-eth0': 'IPADDR="10.7.0.22"\nPREFIX=24\n',
    });
    expect(lab.findings?.map(({ subject }) => subject)).toEqual(['gateway of web1', 'gateway of web2']);
  });

  it.each([
    ['<service name="http"/>', 0],
    ['<masquerade/>', 1],
  ])('excuses a failure with a zone of firewalld only if that does more than filter: %s', (setting, count) => {
    const lab = load({ ...DR_HOSTS, 'lb1/etc/firewalld/zones/public.xml': `<zone>${setting}</zone>\n` });
    expect(lab.findings).toMatchObject([{ verdict: 'inconclusive' }]);
    expect(listExcuses(lab)).toHaveLength(count);
  });

  it('is not blamed for a failure if it has booted without one of its programs', () => {
    const lab = load(DR_HOSTS);
    const failure = { id: 'service.responds', subject: 'web', step: '', expected: '', actual: '', ms: 0 } as const;
    const judge = (code: number) => {
      const entries = [logEntry('web1', `boot: \`setup-vip\` from /etc/rc.local exited with code ${code}`)];
      const recording = buildRecording(lab, { entries });
      return excuseInventedParts({ ...failure, verdict: 'failed', evidence: [] }, lab, [], { recording }).verdict;
    };
    expect([judge(127), judge(1)]).toEqual(['inconclusive', 'failed']);
  });

  it("reads no root outside the lab's folder", () => {
    expect(() => load(DR_HOSTS, (yaml) => yaml.replace('root: ./web1', 'root: /etc'))).toThrow('outside');
  });
});

describe('the boot of a host', () => {
  const INTERFACES = 'web1/etc/network/interfaces.d/vip';
  const UNIT = 'web2/etc/systemd/system/vip.service';
  const loadHooks = (...options: string[]) =>
    load({ ...DR_HOSTS, [INTERFACES]: formatInterface('lo:0', '10.7.0.100/32', ...options) });
  /** As images/node/lib/init.sh runs it. */
  const boot = (lab: Lab, node = 'web1') =>
    runInShell(['bash', '-Eeu'], readFileText(getNode(lab, node).setup), ['record'], ['ip', 'sysctl']);

  it.each([
    ['up record addr add 198.51.100.7/32 dev lo', [['addr', 'add', '198.51.100.7/32', 'dev', 'lo']]],
    [`up record "it's" '$a "b" \\ \`c\` * ! %' ''`, [["it's", '$a "b" \\ `c` * ! %', '']]],
    ['post-up echo a b | xargs record # c', [['a', 'b']]],
    ['up false || record a=b', [['a=b']]],
    ['up record a\\\nb \\\n  c', [['ab', 'c']]],
    ['# a comment \\\nup record a', [['a']]],
    ['up -false\nup record a', [['a']]],
    ['up record $PHASE\npre-up record $PHASE', [['pre-up'], ['post-up']]],
    ['up record $IFACE $LOGICAL $ADDRFAM $METHOD $MODE', [['lo:0', 'lo:0', 'inet', 'static', 'start']]],
    ['my-key a b\nup record $IF_ADDRESS $IF_NETMASK "$IF_MY_KEY"', [['10.7.0.100', '255.255.255.255', 'a b']]],
  ])('runs %j as ifup does', (options, calls) => {
    expect(boot(loadHooks(options))).toEqual({ status: 0, stderr: '', calls });
  });

  it('reaches the peer of a point-to-point address before it runs the commands of that interface', () => {
    const lab = loadHooks('pointopoint 192.0.2.1', 'up ip route add 198.51.100.0/24 via 192.0.2.1');
    const script = readFileText(getNode(lab, 'web1').setup);
    expect(script).toMatch(/ip route replace 192.0.2.1 dev .*via 192.0.2.1/s);
  });

  it.each([
    ['up if ! /usr/bin/dig example.test | jq .; then record; fi', ['bind9-dnsutils', 'jq']],
    ['up record host dig', []],
  ])('installs the programs that %j calls', (options, packages) => {
    expect(getNode(loadHooks(options), 'web1').packages ?? []).toEqual(packages);
  });

  it.each(['', 'peer-as 64513;'])('tests the rest of a server that has ExaBGP with %j, and cannot pass', (option) => {
    const { findings = [] } = load({ ...DR_HOSTS, 'web1/etc/exabgp/exabgp.conf': `neighbor 10.7.0.1 {${option}}\n` });
    expect(findings.map(({ verdict, isFatal }) => [verdict, isFatal])).toEqual([['inconclusive', undefined]]);
  });

  it('runs a script that a shell in /bin starts', () => {
    const path = Object.keys(DR_HOSTS).find((one) => one.endsWith('/keepalived.conf')) ?? '';
    const [host = ''] = path.split('/');
    const lab = load({
      ...DR_HOSTS,
      [path]: `${DR_HOSTS[path]}\nvrrp_script check {\n  script "/bin/bash /etc/keepalived/check.sh"\n}\n`,
      [`${host}/etc/keepalived/check.sh`]: 'true\n',
    });
    expect(getNode(lab, host).preparation?.join('\n')).toContain('rm /bin && mkdir /bin');
  });

  it.each([
    ['[[ -f /etc/down ]] && exit 1 || exit 0', 0],
    ['/usr/bin/test ! -f /etc/down', 1],
  ])('expects the weight of the script %j to count %i times', (script, count) => {
    const tracker = `vrrp_script down {\n  script "${script}"\n  weight 20\n}\n`;
    const track = (text: string) => tracker + text.replace(/vrrp_instance .*\{/, '$&\ntrack_script {\ndown\n}');
    const files = Object.entries(DR_HOSTS).map(([path, text = '']) => [
      path,
      /keepalived\.conf$/.test(path) ? track(text) : text,
    ]);
    expect(load(Object.fromEntries(files)).vrrp?.[0]?.track ?? []).toHaveLength(count);
  });

  it('stops a command that blocks, and boots on', () => {
    const script = readFileText(getNode(loadHooks('up sleep 600'), 'web1').setup);
    const { status, stderr } = runInShell(['bash', '-Eeu'], `SECONDS=60\n${script}`, [], ['ip', 'sysctl']);
    expect(status).toBe(0);
    expect(stderr).toContain('`sleep 600` from /etc/network/interfaces.d/vip did not end');
  }, 20_000);

  it('ends an interface at a failed command, which is inconclusive', () => {
    const lab = loadHooks('up exit 3', 'up record a');
    const { status, calls, stderr } = boot(lab);
    expect({ status, calls }).toEqual({ status: 0, calls: [] });
    const recording = buildRecording(lab, { entries: [logEntry('web1', stderr.trim())] });
    expect(buildConfigurationChecks(lab, 'web')[0]?.evaluate(recording)).toMatchObject({
      verdict: 'inconclusive',
      actual: expect.stringContaining('`exit 3` from /etc/network/interfaces.d/vip exited with code 3'),
    });
  });

  it.each(['up no-such-program a', 'up -no-such-program a', 'up "record a"'])(
    'reports that %j needs a missing program, and goes on',
    (option) => {
      const result = boot(loadHooks(option));
      expect(result).toMatchObject({ status: 0, calls: [] });
      expect(JSON.stringify(result)).toContain('exited with code 127');
    },
  );

  it("is not quoted as a file of the user's", () => {
    const lab = loadHooks('up record a');
    expect(listNodeTexts(lab, getNode(lab, 'web1')).map(({ path }) => path)).toEqual(['/etc/sysctl.d/lvs.conf']);
  });

  it.each([
    ['ExecStart=record a|b > * `c` (d) e;f #g ""', [['a|b', '>', '*', '`c`', '(d)', 'e;f', '#g', '']]],
    [String.raw`ExecStart=record "it's \"a\"" 'b\nc\\' 5%% $$d`, [[`it's "a"`, 'b\nc\\', '5%', '$d']]],
    ['ExecStart=sh -c "for i in 1 2; do record 10.0.0.$i; done"', [['10.0.0.1'], ['10.0.0.2']]],
    [`Environment="A=b *"\nExecStart=record $A \${A} '\${A}!'`, [['b', '*', 'b *', 'b *!']]],
    ['ExecStart=-false\nExecStart=record a ; record \\;', [['a'], [';']]],
    [`Environment="A=-c 'b c'"\nExecStart=record $A`, [['-c', 'b c']]],
    ['Environment=A=b\nExecStart=:record $A', [['$A']]],
    ['ExecStart=@record name a', [['a']]],
    ['ExecStart=record a\nExecStop=record b', [['a'], ['b']]],
    ['RemainAfterExit=yes\nExecStart=record a\nExecStop=record b', [['a']]],
    ['WorkingDirectory=/usr\nExecStart=sh -c "record $$PWD"', [['/usr']]],
    ['EnvironmentFile=-/no-such-file\nExecStart=record a', [['a']]],
    [`EnvironmentFile=-/etc/default/vip\nExecStart=record \${A} \${B} \${C}`, [['dev lo # c', '$A b', '']]],
  ])('runs %j as systemd does', (settings, calls) => {
    const unit = `[Service]\nType=oneshot\n${settings}\n`;
    const lab = load({ ...DR_HOSTS, [UNIT]: unit, 'web2/etc/default/vip': 'A=dev lo # c\nB="$A b"\nexport C=d\n' });
    expect(boot(lab, 'web2')).toEqual({ status: 0, stderr: '', calls });
  });

  it.each([
    ['EnvironmentFile=/no-such-file\nExecStart=record a', '`ExecStart=record a` from', 1],
    ['ExecStart=/usr/local/bin/plain\nExecStart=record a', '`ExecStart=/usr/local/bin/plain` from', 203],
    ['ExecStart=plain\nExecStart=record a', '`ExecStart=plain` from', 203],
  ])('does not start a unit with %j', (settings, label, code) => {
    const unit = `[Service]\nType=oneshot\n${settings}\n`;
    const { calls, stderr } = boot(
      load({ ...DR_HOSTS, [UNIT]: unit, 'web2/usr/local/bin/plain': 'record b\n' }),
      'web2',
    );
    expect(calls).toEqual([]);
    expect(stderr).toBe(`boot: ${label} /etc/systemd/system/vip.service exited with code ${code}\n`);
  });

  const formatUnit = (name: string, dependency: string): Files => ({
    [`web1/etc/systemd/system/${name}.service`]: `[Unit]\n${dependency}\n[Service]\nType=oneshot\nExecStart=record ${name}\n`,
  });
  const enable = (name: string): Files => ({
    [`web1/etc/systemd/system/multi-user.target.wants/${name}.service`]: `-> ../${name}.service`,
  });

  it.each([
    ['After=b.service', '', ['up', 'b', 'a']],
    ['', 'Before=network.target a.service', ['up', 'b', 'a']],
    ['', 'Before=network-pre.target', ['b', 'up', 'a']],
    ['Requires=c.service\nAfter=c.service', '', ['up', 'c', 'a', 'b']],
  ])('orders units with %j and %j', (first, second, order) => {
    const lab = load({
      ...DR_HOSTS,
      [INTERFACES]: formatInterface('lo:0', '10.7.0.100/32', 'up record up'),
      ...formatUnit('a', first),
      ...formatUnit('b', second),
      ...formatUnit('c', ''),
      ...enable('a'),
      ...enable('b'),
    });
    expect(boot(lab).calls.flat()).toEqual(order);
  });

  it('cannot pass if a unit requires a masked one', () => {
    const mask = { 'web1/etc/systemd/system/b.service': '-> /dev/null' };
    const lab = load({ ...DR_HOSTS, ...formatUnit('a', 'Requires=b.service'), ...enable('a'), ...mask });
    expect(lab.findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringContaining('is masked') }]);
  });

  it('follows nested sources in place, and brings interfaces up in the order of `auto`', () => {
    const formatAlias = (name: string) => `iface lo:${name} inet manual\n  up record ${name}\n`;
    const lab = load({
      ...DR_HOSTS,
      'web1/etc/network/interfaces.d/all': `auto lo:a\nsource ../more/*\nauto lo:c\n${formatAlias('c')}${formatAlias('a')}`,
      'web1/etc/network/more/b': `auto lo:b\n${formatAlias('b')}source ../interfaces.d/all\n`,
    });
    expect(boot(lab).calls.flat()).toEqual(['a', 'b', 'c']);
  });

  it.each([
    ['/etc/ports-a.list', 'cat /etc/ports*.list'],
    ['/etc/ports-lo.list', 'cat "/etc/ports-$IFACE.list"'],
    ['/etc/my scripts/add vip.sh', '"/etc/my scripts/add vip.sh" a'],
  ])('has %s for `%s`', (path, command) => {
    const hooks = formatInterface('lo:0', '10.7.0.100/32', `up ${command}`);
    const lab = load({ ...DR_HOSTS, [INTERFACES]: hooks, [`web1${path}`]: '80\n' });
    expect(getNode(lab, 'web1').files).toHaveProperty([path]);
  });

  it('starts each enabled instance of a template', () => {
    const lab = load({
      ...DR_HOSTS,
      'web1/etc/systemd/system/vip@.service': '[Service]\nType=oneshot\nExecStart=record %i\n',
      'web1/etc/systemd/system/multi-user.target.wants/vip@a.service': '-> ../vip@.service',
      'web1/etc/systemd/system/multi-user.target.wants/vip@b.service': '-> ../vip@.service',
    });
    expect(boot(lab).calls).toEqual([['a'], ['b']]);
  });
});

describe('ldirectord.cf', () => {
  const formatVirtual = (port: number, ...lines: string[]) =>
    [`\nvirtual=10.7.0.100:${port}`, `real=10.7.0.21->10.7.0.22:${port} gate 3`, ...lines].join('\n\t');
  const loadFile = (text: string) => load({ 'lb/etc/ha.d/ldirectord.cf': text });

  it.each([
    [formatVirtual(80), 'http', 40],
    [formatVirtual(80, 'checktype=connect', 'checkinterval=1'), 'tcp', 15],
    [`fork=yes${formatVirtual(80, 'checktype=connect', 'checkinterval=1')}${formatVirtual(443)}`, 'tcp', 6],
    [`checktimeout=2\nfailurecount=3${formatVirtual(443)}`, 'ssl', 36],
    [`checktimeout=2${formatVirtual(80)}${formatVirtual(443)}`, 'http', 14],
    [formatVirtual(53, 'checktype=connect'), 'ping', 15],
  ])('%j has a %s check that removes a silent server in %d s', (text, kind, seconds) => {
    const { health, realServers } = loadFile(text).services[0] ?? {};
    expect(realServers).toMatchObject([{ weight: 3 }, { weight: 3 }]);
    const timers = health && { ...health, roundWorkMs: 0 };
    expect(timers && [timers.probe.kind, getSilentServerBudget(timers).ms]).toEqual([kind, 1000 * seconds]);
  });

  it('cannot pass if a script controls its service', () => {
    const files = {
      ...PROXY_HOSTS,
      'lb1/etc/ha.d/ldirectord.cf': formatVirtual(443),
      'lb1/usr/local/bin/alive.sh': '#!/bin/sh\nsystemctl stop ldirectord\n',
    };
    const scriptTraces = traceScriptsAs(load(files), 'systemctl stop ldirectord');
    const { findings } = load(files, undefined, { scriptTraces });
    expect(findings?.map(({ actual }) => actual).join()).toContain('only a blank node can control');
  });

  it('passes the service and the server to an external check', () => {
    const lab = load({
      'lb/etc/ha.d/ldirectord.cf': formatVirtual(80, 'checktype=external', 'checkcommand=/usr/local/bin/check'),
      'lb/usr/local/bin/check': '#!/bin/sh\nnc -z "$3" "$4"\n',
    });
    expect(lab.services[0]?.health?.probe).toMatchObject({
      script: '/usr/local/bin/check 10.7.0.100 {port} {address} {port}',
    });
  });

  it('brings its check script to a director that also runs keepalived', () => {
    const lab = load({
      'lb/etc/keepalived/keepalived.conf': renderInstance(100, '', 'VI', '10.7.0.100/24'),
      'lb/etc/ha.d/ldirectord.cf': formatVirtual(80, 'checktype=external', 'checkcommand=/usr/local/bin/check'),
      'lb/usr/local/bin/check': '#!/bin/sh\nnc -z "$3" "$4"\n',
    });
    expect(getNode(lab, 'lb').files).toHaveProperty(['/usr/local/bin/check']);
  });

  it('gets an HTTP check in place of a query, and cannot pass', () => {
    const lab = loadFile(formatVirtual(3306, 'login="watch"', 'request="SELECT 1"', 'scheduler=rr'));
    expect(lab.services).toMatchObject([{ scheduler: 'rr', health: { probe: { kind: 'http' } } }]);
    expect(lab.findings).toMatchObject([{ subject: 'mysql check', verdict: 'inconclusive' }]);
  });

  it.each([
    [53, 'dns', 'receive="192.0.2.1"'],
    [21, 'ftp', 'login="anonymous"'],
  ])("asks the lab's server on port %d for what it has, and cannot pass", (port, app, line) => {
    const lab = loadFile(formatVirtual(port, 'login="watch"', 'request="alive"', 'receive="10.7.0.9"'));
    expect(lab.services).toMatchObject([{ app, health: { probe: { kind: 'misc' } } }]);
    expect(readFileText(getNode(lab, 'lb').tableManager?.file)).toContain(line);
    expect(lab.findings).toMatchObject([{ subject: `${app} check`, verdict: 'inconclusive' }]);
  });

  it('adds the work of a round to the interval, which begins after it', () => {
    const { health } = loadFile(formatVirtual(80) + formatVirtual(443)).services[0] ?? {};
    expect(health && getRefusingServerBudget(health).ms).toBe(10_000 + 4 * 30);
  });

  it('checks nothing on a port whose protocol it does not know', () => {
    expect(loadFile(formatVirtual(8080)).services[0]).not.toHaveProperty('health');
  });

  it.each([formatVirtual(3306), '\n\treal=web3:80 gate', '\nexecute=other.cf'])('cannot pass with %j', (text) => {
    expect(loadFile(formatVirtual(80) + text).findings).toMatchObject([{ verdict: 'inconclusive' }]);
  });
});

it('restores the saved rules of ipvsadm unless AUTO is off', () => {
  const rules = '-A -t 10.7.0.100:81 -s rr\n-a -t 10.7.0.100:81 -r 10.7.0.21:81 -g -w 1\n';
  const listPorts = (auto: string) => {
    const lab = load({
      'lb/etc/keepalived/keepalived.conf': renderInstance(100, '', 'VI', '10.7.0.100/24'),
      'lb/etc/default/ipvsadm': `AUTO="${auto}"\n`,
      'lb/etc/ipvsadm.rules': rules,
    });
    return lab.services.map(({ port }) => port);
  };
  expect(listPorts('true')).toEqual([81]);
  expect(listPorts('false')).toEqual([]);
});

it.each([
  ['sites-enabled/*', true],
  ['conf.d/*.conf', false],
])('with `include %s`, runs an nginx site that has an absolute link: %s', (pattern, isRun) => {
  const lab = load({
    ...PROXY_HOSTS,
    'web1/etc/nginx/nginx.conf': `events {}\nhttp {\n  include /etc/nginx/${pattern};\n  server {\n    listen 81;\n  }\n}\n`,
    'web1/etc/nginx/sites-enabled/shop': '-> /etc/nginx/sites-available/shop',
  });
  const texts = Object.values(getNode(lab, 'web1').files).map(readFileText);
  expect(texts.join().includes('root /var/www/shop')).toBe(isRun);
});

describe('the port on which the lab probes a VIP', () => {
  it.each([
    [['tcp dport 22', 'tcp dport { 993, 995 }'], 'tcp 993'],
    [['tcp dport 8080', 'ip daddr 10.7.0.100 tcp dport 853'], 'tcp 853'],
    [['tcp dport 22', 'udp dport domain'], 'udp 53'],
    [['tcp dport ssh'], 'tcp 22'],
    [['ip saddr 10.7.0.0/24'], 'tcp 80'],
    [['iifname ens9 tcp dport 80', 'tcp dport 993'], 'tcp 993'],
    [['iifname != ens3 tcp dport 80', 'iifname "ens*" tcp dport 993'], 'tcp 993'],
    [['ip saddr 10.9.0.0/24 tcp dport 22', 'ip daddr 10.7.0.11 tcp dport 9100'], ''],
  ])('with the rules %j is "%s"', (rules, expected) => {
    const services = listServices(load(buildFirewallHosts(...rules)));
    expect(services.map(({ protocol, port }) => `${protocol} ${port}`).join()).toBe(expected);
  });

  it("excuses a missing response only if it is the lab's choice", () => {
    expect(listExcuses(load(buildFirewallHosts('tcp dport 22')))).toEqual([expect.stringContaining('TCP port 22')]);
    expect(listExcuses(load(buildFirewallHosts('ip daddr 10.7.0.100 tcp dport 853')))).toEqual([]);
  });

  it("is the lab's choice if only a jump leads to its rule", () => {
    const lab = load(buildFirewallHosts('iif ens3 jump office\n  }\n  chain office {\n    tcp dport 80'));
    expect(listExcuses(lab)).toEqual([expect.stringContaining('TCP port 80')]);
  });

  it('is not one whose chain is for another interface', () => {
    const lab = load(buildFirewallHosts('iif ens9 jump office\n  }\n  chain office {\n    tcp dport 80'));
    expect(listServices(lab)).toEqual([]);
  });

  it.each([
    ['icmp type echo-request', true],
    ['icmp type { destination-unreachable, time-exceeded }', false],
  ])('is replaced by ping with the rule "%s": %s', (rule, isPinged) => {
    const { inventedParts = [] } = load(buildFirewallHosts(rule));
    expect(inventedParts.some(({ kind }) => kind === 'ping')).toBe(isPinged);
  });

  it.each([
    [['tcp dport 22', 'udp dport 53'], ['tcp dport 22'], true],
    [['tcp dport 53', 'udp dport 53'], ['tcp dport 53'], true],
    [['tcp dport 993', 'tcp dport 9100'], ['tcp dport 993'], false],
  ])('cannot pass if one director admits %j and the other %j: %s', (first, second, isInconclusive) => {
    const other = buildFirewallHosts(...second)['lb2/etc/nftables.conf'];
    const { findings = [] } = load({ ...buildFirewallHosts(...first), 'lb2/etc/nftables.conf': other });
    const doubts = findings.filter(({ actual }) => actual.includes('lb1 admits UDP port 53 of 10.7.0.100'));
    expect(doubts.map(({ verdict }) => verdict)).toEqual(isInconclusive ? ['inconclusive'] : []);
    expect(findings).toEqual(doubts);
  });

  it("follows the rules in Alpine's nftables.nft", () => {
    const files = Object.entries(buildFirewallHosts('tcp dport 853')).map(([path, text]) => [
      path.replace('nftables.conf', 'nftables.nft'),
      text,
    ]);
    expect(listServices(load(Object.fromEntries(files)))).toMatchObject([{ port: 853 }]);
  });

  it('stays the one that the rules name for the VIP, if one director blocks it', () => {
    const blocking = buildFirewallHosts('tcp dport 22')['lb2/etc/nftables.conf'];
    const files = {
      ...buildFirewallHosts('tcp dport 22', 'ip daddr 10.7.0.100 tcp dport 853'),
      'lb2/etc/nftables.conf': blocking,
    };
    expect(listServices(load(files))).toMatchObject([{ port: 853 }]);
  });
});

describe('a host whose files give its whole network', () => {
  it.each([
    [['gateway 10.7.0.1'], ['default 10.7.0.1']],
    [['up route add -net 10.8.0.0 netmask 255.255.0.0 gw 10.7.0.2'], ['10.8.0.0/16 10.7.0.2']],
    [[], []],
  ])('with %j gets no further interface or route for a server in another network', (options, routes) => {
    const director = getNode(load(buildRemoteServerHosts(...options)), 'lb');
    expect(director.interfaces.map(({ name }) => name)).toEqual(['ens3']);
    expect(director.routes.map(({ to, via }) => `${to} ${via}`)).toEqual(routes);
  });

  it('gets no address in the network of a VIP', () => {
    const lab = load({
      'lb/etc/network/interfaces': formatInterface('eth0', '10.7.0.11/24', 'gateway 10.7.0.1'),
      'lb/etc/keepalived/keepalived.conf': renderInstance(100),
    });
    expect(getNodeAddresses(getNode(lab, 'lb'))).toEqual(['10.7.0.11']);
    expect(listServices(lab)).toHaveLength(1);
  });

  it('gets no default route if it has none, but a client on its link', () => {
    const lab = load(TWO_ROLE_HOSTS);
    expect(getNode(lab, 'lb1').routes).toEqual([]);
    expect(getNodeAddresses(getNode(lab, 'client'))).toEqual([expect.stringMatching(/^10\.7\.0\./)]);
    expect(lab.caveats?.assumed?.join()).toContain('the clients are on the link of the VIPs');
  });

  it('gets no address on an interface that keepalived only tracks', () => {
    const path = 'lb1/etc/keepalived/keepalived.conf';
    const { 'lb2/etc/keepalived/keepalived.conf': _, 'lb2/etc/systemd/network/lan.network': __, ...files } = DR_HOSTS;
    const lab = load({
      ...files,
      [path]: DR_HOSTS[path]?.replace('priority', 'track_interface {\n ens8\n}\npriority'),
    });
    for (const name of ['lb1', 'lb2'])
      expect(getNode(lab, name).interfaces).toMatchObject([{ name: 'ens3' }, { name: 'ens8', addresses: [] }]);
  });

  it('has one link for a bridge and its port, and a name server at its own address', () => {
    const files = buildRemoteServerHosts();
    const lab = load({
      'lb/etc/network/interfaces': `${files['lb/etc/network/interfaces']}${formatInterface('br0', '10.7.0.12/24', 'gateway 10.7.0.1')}`,
      'lb/etc/haproxy/haproxy.cfg': `${files['lb/etc/haproxy/haproxy.cfg']}resolvers own\n  nameserver own 10.7.0.12:53\n`,
    });
    const { interfaces, programs } = getNode(lab, 'lb');
    expect(interfaces.map(({ name, addresses }) => [name, addresses.length])).toEqual([['br0', 2]]);
    expect(programs?.find(({ name }) => name === 'dns')?.command).toMatch(/^exec dnsmasq .*=10\.7\.0\.12/);
  });

  it.each([['10.8.0.0/16 via 10.7.0.2 dev ens3\n'], ['ADDRESS0=10.8.0.0\nNETMASK0=255.255.0.0\nGATEWAY0=10.7.0.2\n']])(
    'has the route %j of a Red Hat interface, and its rules',
    (route) => {
      const folder = 'lb/etc/sysconfig/network-scripts';
      const lab = load({
        ...buildRemoteServerHosts(),
        'lb/etc/network/interfaces': undefined,
        [`${folder}/ifcfg-ens3`]: 'IPADDR=10.7.0.11\nPREFIX=24\n',
        [`${folder}/route-ens3`]: route,
        [`${folder}/rule-ens3`]: 'from 10.7.0.0/24 table 7\n',
      });
      const { routes, setup } = getNode(lab, 'lb');
      expect(routes).toMatchObject([{ to: '10.8.0.0/16', via: '10.7.0.2' }]);
      expect(readFileText(setup)).toContain('ip rule add from 10.7.0.0/24 table 7');
      expect(lab.findings).toEqual([]);
    },
  );

  it('fails if a server in DR mode is behind its gateway', () => {
    const { findings } = load({
      'lb/etc/network/interfaces': formatInterface('ens3', '10.7.0.12/24', 'gateway 10.7.0.1'),
      'lb/etc/keepalived/keepalived.conf': DR_HOSTS['lb2/etc/keepalived/keepalived.conf']?.replace(
        '10.7.0.22',
        '10.8.0.22',
      ),
    });
    expect(findings).toContainEqual(
      expect.objectContaining({ verdict: 'failed', actual: expect.stringContaining('10.8.0.22') }),
    );
  });

  it.each([
    ['network/interfaces', formatInterface('ens3', '10.7.0.12/24', 'up ip route add 10.8.0.0/24 dev ens3')],
    [
      'netplan/lan.yaml',
      'network:\n  ethernets:\n    ens3: { addresses: [10.7.0.12/24], routes: [{ to: 10.8.0.0/24, scope: link }] }\n',
    ],
    [
      'systemd/network/lan.network',
      '[Match]\nName=ens3\n[Network]\nAddress=10.7.0.12/24\n[Route]\nDestination=10.8.0.0/24\n',
    ],
  ])('is not blamed for a server in DR mode to which %s has a route without a gateway', (path, text) => {
    const conf = DR_HOSTS['lb2/etc/keepalived/keepalived.conf']?.replace('10.7.0.22', '10.8.0.22');
    const { findings = [] } = load({ [`lb/etc/${path}`]: text, 'lb/etc/keepalived/keepalived.conf': conf });
    expect(findings.filter(({ verdict }) => verdict === 'failed')).toEqual([]);
  });

  it('reaches that server by an interface with DHCP, if it has one', () => {
    const files = {
      ...buildRemoteServerHosts(),
      'lb/etc/netplan/dhcp.yaml': 'network:\n  ethernets:\n    ens9: { dhcp4: true }\n',
    };
    expect(getNode(load(files), 'lb').interfaces.map(({ name }) => name)).toEqual(['ens3', 'ens9']);
  });
});

describe('a backup of /etc', () => {
  it.each([
    ['keeps the mode of a script, if another file is executable', '#!/bin/sh\ntrue\n', false],
    ['may have lost its modes, if no file is', 'true\n', true],
  ])('%s', (_, peerScript, isExecutable) => {
    const conf = (priority: number) => renderInstance(priority, 'notify_master /etc/keepalived/up.sh');
    const lab = load({
      'lb1/etc/keepalived/keepalived.conf': conf(100),
      'lb1/etc/keepalived/up.sh': 'true\n',
      'lb2/etc/keepalived/keepalived.conf': conf(90),
      'lb2/etc/keepalived/up.sh': peerScript,
    });
    expect(getNode(lab, 'lb1').files['/etc/keepalived/up.sh']?.mode === 0o755).toBe(isExecutable);
  });

  it('may have the hooks of packages, and old copies of files', () => {
    const hook = '#!/bin/sh\nip link set "$IFACE" up\n';
    const files = { 'lb1/etc/network/if-pre-up.d/vlan': hook, 'lb1/etc/network/if-up.d/routes.dpkg-old': hook };
    expect(load({ ...DR_HOSTS, ...files }).findings).toEqual([]);
  });

  it('is tested without a file that the lab cannot apply, and neither passes nor fails', () => {
    const lab = load({ ...DR_HOSTS, 'lb1/etc/ufw/ufw.conf': 'ENABLED=yes\n' });
    expect(lab.findings?.map(({ verdict, isFatal }) => [verdict, isFatal])).toEqual([['inconclusive', undefined]]);
    expect(listExcuses(lab)).toEqual([expect.stringContaining('/etc/ufw/ufw.conf')]);
  });

  it.each([
    [
      'systemd/system/haproxy.service',
      'ExecStart=/opt/sbin/haproxy -f /etc/haproxy/haproxy.cfg\nExecReload=/bin/kill -USR2 $MAINPID',
      [],
    ],
    ['systemd/system/haproxy.service.d/wait.conf', 'Requires=network-online.target\nExecStartPre=/bin/sleep 2', []],
    ['sysconfig/keepalived', 'KEEPALIVED_OPTIONS="-f /etc/keepalived/keepalived.conf -D -S 0"', []],
    ['systemd/system/keepalived.service.d/bind.conf', 'BindsTo=haproxy.service', ['inconclusive']],
    ['systemd/system/haproxy.service.d/render.conf', 'ExecStartPre=/usr/local/bin/render', ['inconclusive']],
    ['default/haproxy', 'CONFIG="/etc/haproxy/absent.cfg"', ['inconclusive']],
    ['default/haproxy', 'CONFIG="/etc/haproxy/other.cfg"', ['inconclusive']],
    ['default/keepalived', 'DAEMON_ARGS="--check"', ['inconclusive']],
    ['default/keepalived', 'DAEMON_ARGS="--vrrp"', []],
    ['default/keepalived', 'DAEMON_ARGS="--dont-release-vrrp"', ['inconclusive']],
    ['nginx/sites-enabled/default', '-> /etc/nginx/sites-available/default', ['inconclusive']],
  ])('may have %s with %j, or else is %j', (path, text, expected) => {
    const lab = load({ ...PROXY_HOSTS, [`lb1/etc/${path}`]: text, 'lb1/etc/haproxy/other.cfg': '# empty\n' });
    expect(lab.findings?.map(({ verdict, isFatal }) => (isFatal ? 'fatal' : verdict))).toEqual(expected);
  });

  it.each([
    [undefined, [expect.stringContaining('cannot listen on 10.7.0.100 without net.ipv4.ip_nonlocal_bind=1')]],
    ['net.ipv4.ip_forward = 1\n', []],
  ])('with the sysctls %j gets ip_nonlocal_bind only if it has none, and then cannot pass', (text, findings) => {
    const lab = load({ ...PROXY_HOSTS, 'lb1/etc/sysctl.conf': text });
    expect(lab.findings?.map(({ actual }) => actual)).toEqual(findings);
    expect(getNode(lab, 'lb1').preparation?.join().includes('ip_nonlocal_bind=1')).toBe(text === undefined);
  });

  it('of the only director also boots its backup, which has its own address', () => {
    const { 'lb2/etc/keepalived/keepalived.conf': _, 'lb2/etc/systemd/network/lan.network': __, ...files } = DR_HOSTS;
    const lab = load({ ...files, 'lb1/etc/conntrackd/conntrackd.conf': 'General {\n}\n' });
    const [original, backup] = ['lb1', 'lb2'].map((name) => getNode(lab, name));
    expect(original?.packages).toContain('conntrackd');
    expect(backup?.isMirrored).toBe(true);
    expect(readFileText(backup?.setup)).not.toMatch(/10\.7\.0\.11|conntrackd/);
    expect(lab.findings).toEqual([]);
  });

  it('leaves keepalived to the lab if rc.local starts it', () => {
    const lab = load({ ...DR_HOSTS, 'lb1/etc/rc.local': '#!/bin/sh\n/usr/sbin/keepalived\n' });
    expect(readFileText(getNode(lab, 'lb1').setup)).toMatch(/rc\.local.*\nstop_daemon keepalived/);
  });
});

it('makes no subnet of the loopback and link-local addresses of hosts, which still have them', () => {
  const formatNetwork = (address: string) =>
    `[Match]\nName=ens3\n[Network]\nAddress=${address}/24\nAddress=127.0.0.2/8\nAddress=fe80::1/64\n`;
  const lab = load({
    ...PROXY_HOSTS,
    'lb1/etc/systemd/network/lan.network': formatNetwork('10.7.0.11'),
    'lb2/etc/systemd/network/lan.network': formatNetwork('10.7.0.12'),
  });
  expect(getNodeAddresses(getNode(lab, 'lb2'))).toEqual(['10.7.0.12']);
  expect(readFileText(getNode(lab, 'lb2').setup)).toContain('ip address replace fe80::1/64 dev ens3');
});

describe('an anycast host', () => {
  const files = {
    'ns1/etc/network/interfaces': 'auto ens3\niface ens3 inet static\n address 10.1.0.20/24\n gateway 10.1.0.254\n',
    'ns1/etc/bird/bird.conf': `router id 10.1.0.20;
protocol static { ipv4; route 192.0.2.0/24 blackhole; }
protocol bgp { local 10.1.0.20 as 64512; neighbor 172.31.0.1 as 64513; multihop 2; ipv4 { import none; export all; }; }`,
  };

  it('reaches a multihop neighbour through its gateway, and gets a peer', () => {
    const lab = load(files);
    expect(getNode(lab, 'ns1').interfaces).toMatchObject([{ name: 'ens3' }]);
    expect(getNodeAddresses(getNode(lab, 'gw'))).toContain('10.1.0.254');
    expect(lab.bgp?.[0]?.sessions).toMatchObject([
      { director: 'ns1', directorAddress: '10.1.0.20', routerAddress: '172.31.0.1' },
      { director: 'lb2', directorAddress: '10.1.0.21', routerAddress: '172.31.0.1' },
    ]);
  });

  it.each([
    ['ens3', '', 'inconclusive'],
    ['ens3', 'untested: [route 198.51.100.0/24]', 'passed'],
    ['ens4', '', 'passed'],
  ])("does not pass a cut that the route of the lab's router may hide: %s %s", (device, accepted, verdict) => {
    const links = files['ns1/etc/network/interfaces'] + formatInterface('ens4', '10.2.0.20/24');
    const bird = `router id 10.1.0.20;
protocol static { ipv4; route 192.0.2.53/32 blackhole; }
protocol bgp { local as 64512; neighbor 10.2.0.1 as 64513; ipv4 { import all; export all; }; }`;
    const hosts = { 'ns1/etc/network/interfaces': links, 'ns1/etc/bird/bird.conf': bird };
    const lab = load(hosts, (yaml) => `${yaml}\n${accepted}\n`);
    expect(lab.caveats?.assumed?.join()).toContain("a route to the clients' network 198.51.100.0/24");

    const spec = `cut:ns1@${getNode(lab, 'ns1').interfaces.find(({ name }) => name === device)?.segment}`;
    const scenario = lab.scenario.filter((step) => step.kind === 'fault' && step.faults[0].text === spec);
    const entries = [{ kind: 'fault', timeUs: 1, spec, text: spec, healed: false }] as const;
    const recording = buildRecording({ ...lab, scenario }, { entries });
    const texts = { subject: '', step: '', expected: '', actual: '' };
    const result = { id: 'fault.impact', verdict: 'passed', evidence: [], ms: 0, ...texts } as const;
    expect(scenario).toHaveLength(1);
    expect(excuseInventedParts(result, lab, [], { recording }).verdict).toBe(verdict);
  });

  it('gets the VIP that only its health check assigns, and cannot pass', () => {
    const check = 'VIP=192.0.2.53\ndig @localhost . && ip addr add $VIP/32 dev lo\n';
    const lab = load({ ...files, 'ns1/usr/local/bin/check': check });
    expect(readFileText(getNode(lab, 'ns1').setup)).toContain('addr replace 192.0.2.53/32 dev lo');
    expect(lab.findings).toMatchObject([{ subject: 'address 192.0.2.53', verdict: 'inconclusive' }]);
  });

  it('gets the VIP of a dummy interface that does not come up at boot, and cannot pass', () => {
    const dummy = 'iface dns0 inet static\n address 192.0.2.53/32\n pre-up ip link add dns0 type dummy\n';
    const lab = load({ ...files, 'ns1/etc/network/interfaces': files['ns1/etc/network/interfaces'] + dummy });
    expect(lab.findings).toMatchObject([{ subject: 'address 192.0.2.53', verdict: 'inconclusive' }]);
  });

  it('keeps the default route that DHCP gives it, although its peer names a gateway', () => {
    const lab = load({
      ...files,
      'ns2/etc/systemd/network/wan.network': '[Match]\nName=wan\n[Network]\nDHCP=ipv4\nAddress=fd00:2::20/64\n',
      'ns2/etc/bird/bird.conf': files['ns1/etc/bird/bird.conf'].replaceAll('10.1.0.20', '10.2.0.20'),
    });
    expect(readFileText(getNode(lab, 'ns2').setup)).not.toContain('ip route flush');
  });

  it('does not get the address of another host whose router ID it has', () => {
    const bird = `router id 10.1.0.20;
protocol static { ipv4; route 192.0.2.53/32 blackhole; }
protocol bgp { local as 64512; neighbor 10.1.0.1 as 64512; ipv4 { import none; export all; }; }`;
    const lab = load({
      'ns1/etc/network/interfaces': formatInterface('ens3', '10.1.0.20/24'),
      'ns1/etc/bird/bird.conf': bird,
      'ns2/etc/network/interfaces': formatInterface('ens3', '10.1.0.21/24'),
      'ns2/etc/bird/bird.conf': bird,
    });
    expect(getNodeAddresses(getNode(lab, 'ns2'))).toEqual(['10.1.0.21']);
  });

  it('is expected to announce only the VIP of its group, with its default local preference', () => {
    const buildHost = (id: number, vip: string, preference: number) => ({
      [`ns${id}/etc/network/interfaces`]:
        formatInterface('ens3', `10.1.0.2${id}/24`) + formatInterface('lo:0', `${vip}/32`),
      [`ns${id}/etc/bird/bird.conf`]: `protocol static { ipv4; route ${vip}/32 blackhole; }
protocol bgp { local as 64512; neighbor 10.1.0.1 as 64512; default bgp_local_pref ${preference}; ipv4 { export all; }; }`,
    });
    const lab = load({
      ...buildHost(1, '192.0.2.53', 200),
      ...buildHost(2, '192.0.2.53', 100),
      ...buildHost(3, '192.0.2.54', 100),
      ...buildHost(4, '192.0.2.54', 100),
    });
    expect(lab.bgp).toMatchObject([{ members: ['ns1', 'ns2'], standbyRanks: { ns2: 1 } }, { members: ['ns3', 'ns4'] }]);
  });

  it('has its VIP on a dummy device of any name', () => {
    const lab = load({
      ...files,
      'ns1/etc/systemd/network/dns.netdev': '[NetDev]\nName=dns0\nKind=dummy\n',
      'ns1/etc/systemd/network/dns.network': '[Match]\nName=dns0\n[Network]\nAddress=192.0.2.53/24\n',
    });
    expect([listServices(lab).map(({ vip }) => vip), lab.findings ?? []]).toEqual([['192.0.2.53'], []]);
  });
});

it('cuts a link that the import has made up, once the files track it', () => {
  const service = 'virtual_server 10.40.0.100 80 {\n  lb_kind DR\n  real_server 10.8.0.21 80 {\n  }\n}\n';
  const { folder, lab } = importFixture({ 'k.conf': renderInstance(100) + service });
  const listInventedLinks = ({ inventedParts = [] }: Lab) => inventedParts.filter(({ kind }) => kind === 'link');
  expect(listInventedLinks(lab)).toHaveLength(2);

  writeFileSync(join(folder, 'k.conf'), renderInstance(100, 'track_interface {\n    eth1\n  }') + service);
  const edited = readLab(join(folder, 'lab.yaml'));
  expect(edited.ok && listInventedLinks(edited.value)).toEqual([]);
});

it.each([
  'up ip route add default via 10.7.0.1 table 200',
  'up ip route replace table 200 default nexthop via 10.7.0.1',
])('puts a router at the gateway of "%s"', (hook) => {
  const interfaces = (n: number) => formatInterface('ens3', `10.7.0.1${n}/24`, 'gateway 10.7.0.2', hook);
  const lab = load({
    ...PROXY_HOSTS,
    'lb1/etc/network/interfaces': interfaces(1),
    'lb2/etc/network/interfaces': interfaces(2),
  });
  expect(getNodeAddresses(getNode(lab, 'gw'))).toEqual(['10.7.0.1', '10.7.0.2']);
  const neighbour = { cause: 'neighbour', node: 'lb1', text: 'a static neighbour entry maps 10.7.0.1' } as const;
  expect(findSuspectedPart(lab, neighbour)?.description).toContain("the lab's MAC addresses");
});
