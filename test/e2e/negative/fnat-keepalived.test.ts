import { describe } from 'vitest';
import { setUpLabSuite } from '../../support/docker.ts';
import { defineNegativeTests, type NegativeTest } from '../../support/negative.ts';

const HEALTH = [{ health: { service: 'web', stop: 'rs1' } }];
const FAILOVER = [{ failover: { service: 'web', kill: 'lb1', to: 'lb2' } }];
const EGRESS =
  'filter add dev eth0 egress prio 2 protocol ip flower ip_proto tcp dst_port 80 ct_state -trk action ct commit nat src addr 10.9.9.9 pipe action ok';

const NEGATIVE_TESTS: readonly Omit<NegativeTest, 'lab'>[] = [
  {
    broken: 'lb1 is missing its LIP',
    diagnosis: { setting: /missing.*192\.168\.100\.200/ },
    caughtBy: 'fnat.lip',
    actual: /192\.168\.100\.200: no reply/,
    node: 'lb1',
    setup: 'ip addr del 192.168.100.200/32 dev eth0',
  },
  {
    broken: 'lb1 translates to a LIP outside the LAN',
    diagnosis: { setting: /tc filter.*10\.9\.9\.9/ },
    caughtBy: 'fnat.source',
    actual: /10\.9\.9\.9 to [\d.]+ from lb1/,
    node: 'lb1',
    setup: `tc filter del dev eth0 egress prio 2\ntc ${EGRESS}`,
  },
  {
    broken: 'lb1 does not translate the source',
    diagnosis: { setting: /tc filter.*missing/ },
    caughtBy: 'fnat.source',
    actual: /192\.168\.100\.146 to [\d.]+ from lb1/,
    node: 'lb1',
    setup: 'tc qdisc del dev eth0 clsact',
  },
  {
    broken: 'real servers respond directly to the client',
    diagnosis: { setting: /tc filter.*missing/ },
    caughtBy: 'fnat.reply',
    actual: /192\.168\.100\.[23]:80 from rs[12]/,
    node: 'lb1',
    setup: 'tc qdisc del dev eth0 clsact',
  },
  {
    broken: 'replies from rs1 bypass the director',
    diagnosis: { setting: /route/ },
    caughtBy: 'fnat.return',
    actual: /to 192\.168\.100\.200 via client/,
    node: 'rs1',
    setup: 'ip route add 192.168.100.200/32 via 192.168.100.146',
  },
  {
    broken: 'rs1 drops its replies',
    diagnosis: { setting: /blackhole 192\.168\.100\.200/ },
    caughtBy: 'service.responds',
    actual: /no response/,
    node: 'rs1',
    setup: 'ip route add blackhole 192.168.100.200/32',
  },
  {
    broken: 'lb1 has the wrong weight for rs1',
    diagnosis: { setting: /weight/ },
    caughtBy: 'table.weight',
    actual: /lb1: 192\.168\.100\.2:80 50/,
    node: 'lb1',
    conf: [/weight 100/, 'weight 50'],
  },
  {
    broken: 'lb2 uses the wrong scheduler',
    diagnosis: { setting: /lb_algo|scheduler/ },
    caughtBy: 'table.scheduler',
    actual: /lb2: wlc/,
    node: 'lb2',
    conf: [/lb_algo rr/, 'lb_algo wlc'],
  },
  {
    broken: 'rs2 is missing from the table on lb1',
    diagnosis: { setting: /real.server 192\.168\.100\.3/ },
    caughtBy: 'table.servers',
    actual: /lb1: 192\.168\.100\.2:80;/,
    node: 'lb1',
    conf: [/real_server 192\.168\.100\.3[\s\S]*?\n {4}\}\n/, ''],
  },
  {
    broken: 'lb1 uses DR forwarding',
    diagnosis: { setting: /lb_kind/ },
    caughtBy: 'table.forward',
    actual: /lb1: .*Route/,
    node: 'lb1',
    conf: [/lb_kind NAT/, 'lb_kind DR'],
  },
  {
    broken: 'lb1 pins a client to one server',
    diagnosis: { setting: /persistence_timeout/ },
    caughtBy: 'scheduler.rr',
    actual: /19 out of order/,
    node: 'lb1',
    conf: [/lb_algo rr/, 'lb_algo rr\n    persistence_timeout 60'],
  },
  {
    broken: 'lb1 health-checks the wrong port',
    diagnosis: { setting: /port 81\b/ },
    caughtBy: 'health.result',
    actual: /lb1: TCP_CHECK of rs\d \(192\.168\.100\.\d:81\) fails/,
    node: 'lb1',
    conf: [/connect_port 80/g, 'connect_port 81'],
  },
  {
    broken: 'health checks from lb1 are translated to the LIP',
    diagnosis: { setting: /tc filter.*prio 1/ },
    caughtBy: 'health.check',
    actual: /^(?!.*lb1 \(192\.168\.100\.11\))/,
    node: 'lb1',
    setup: 'tc filter del dev eth0 egress prio 1',
  },
  {
    broken: 'rs1 does not respond to health checks from lb1',
    diagnosis: { setting: /blackhole 192\.168\.100\.11/ },
    caughtBy: 'health.result',
    actual: /^lb1: TCP_CHECK of rs1 \(192\.168\.100\.2:80\) fails$/,
    node: 'rs1',
    setup: 'ip route add blackhole 192.168.100.11/32',
  },
  {
    broken: 'both directors reply to ARP for the VIP',
    diagnosis: { setting: /192\.168\.100\.254.* lo\b/ },
    caughtBy: 'vip.arp',
    actual: /lb1 and lb2 replied|lb2 and lb1 replied/,
    node: 'lb2',
    setup: 'ip addr add 192.168.100.254/32 dev lo',
  },
  {
    broken: 'the directors have different VRRP IDs',
    diagnosis: { setting: /virtual_router_id/ },
    caughtBy: 'vrrp.id',
    actual: /lb2 uses ID 124/,
    node: 'lb2',
    conf: [/virtual_router_id 123/, 'virtual_router_id 124'],
  },
  {
    broken: 'the backup has the higher priority',
    diagnosis: { setting: /priority/ },
    caughtBy: 'vrrp.master',
    actual: /lb2 \(priority 150\)/,
    node: 'lb2',
    conf: [/priority 80/, 'priority 150'],
  },
  {
    broken: 'lb2 removes a dead server too late',
    diagnosis: { setting: /\bretry/ },
    caughtBy: 'health.removed',
    actual: /lb2: weight 100/,
    node: 'lb2',
    conf: [/retry 2/g, 'retry 60'],
    // Run the contract first to wait for the initial health checks, which keepalived does not retry on failure.
    scenario: [{ contract: 'web' }, ...HEALTH],
  },
  {
    broken: 'lb1 drops a dead server from its table',
    diagnosis: { setting: /inhibit_on_failure/ },
    caughtBy: 'health.removed',
    actual: /lb1: weight none/,
    node: 'lb1',
    conf: [/inhibit_on_failure/g, ''],
    scenario: HEALTH,
  },
  {
    broken: 'keepalived is not running on the backup',
    diagnosis: { setting: /keepalived is stopped/ },
    caughtBy: 'failover.master',
    actual: /no adverts from lb2/,
    node: 'lb2',
    alsoFails: ['failover.garp', 'failover.outage'],
    scenario: [{ run: { on: 'lb2', command: 'svc stop keepalived' }, probe: false }, ...FAILOVER],
  },
  {
    broken: 'the old master does not preempt',
    diagnosis: { setting: /nopreempt/ },
    caughtBy: 'return.master',
    actual: /no adverts from lb1/,
    node: 'lb1',
    conf: [/state MASTER/, 'state BACKUP\n    nopreempt'],
    alsoFails: ['return.garp'],
    scenario: FAILOVER,
  },
  {
    broken: 'nginx on rs1 fails to restart',
    diagnosis: { setting: /nginx/ },
    caughtBy: 'health.restored',
    actual: /lb1: weight 0/,
    node: 'rs1',
    setup: `mv /usr/sbin/nginx /usr/sbin/nginx.real
# Let the configuration test (nginx -t) pass.
printf '#!/bin/sh\\n[ "$1" != -t ] || exec nginx.real "$@"\\n[ ! -e /tmp/ran ] || exit 1\\ntouch /tmp/ran\\nexec nginx.real "$@"\\n' > /usr/sbin/nginx
chmod 755 /usr/sbin/nginx`,
    scenario: HEALTH,
  },
  {
    broken: 'the old master comes back without the service',
    diagnosis: { setting: /virtual_server/ },
    caughtBy: 'return.outage',
    actual: /did not (fully )?recover/,
    node: 'lb1',
    setup: `if [ -e /booted ]; then sed -i '/^virtual_server/,$d' /etc/keepalived/keepalived.conf; fi
touch /booted`,
    scenario: FAILOVER,
  },
];

const PREFIX = 'bad-';
const folder = setUpLabSuite('negative-fnat', (lab) => lab.startsWith(PREFIX));

const withFnatLab = (testCases: readonly Omit<NegativeTest, 'lab'>[]): readonly NegativeTest[] =>
  testCases.map((c) => ({ ...c, lab: 'fnat-keepalived' }));

describe('a broken lab', () => {
  defineNegativeTests(folder, PREFIX, withFnatLab(NEGATIVE_TESTS));
});
