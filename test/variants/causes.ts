/** The set-ups in test/fixtures/causes, whose errors must name the line at fault. */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { expectOutput, type Variant } from '../support/variant.ts';

const FIXTURES = 'test/fixtures/causes';
const PAIR = ['lb1/keepalived.conf', 'lb2/keepalived.conf'];

function fromFixture(title: string, ...args: readonly string[]): Pick<Variant, 'title' | 'write'> {
  return {
    title,
    write(folder) {
      cpSync(join(FIXTURES, title), folder, { recursive: true });
      return args;
    },
  };
}

/** Rolls out the files in the folder `new`. */
function fromVersions(title: string, ...files: readonly string[]): Pick<Variant, 'title' | 'write'> {
  return {
    title,
    write(folder) {
      cpSync(join(FIXTURES, title, 'new'), folder, { recursive: true });
      cpSync(join(FIXTURES, title, 'old'), join(folder, 'old'), { recursive: true });
      return [...files, '--since', join(folder, 'old'), '--grep', 'rollout'];
    },
  };
}

/** Asserts a failure with one diagnosis. The patterns apply to its summary, line, hint and fix. */
function expectCause(nodes: readonly string[], ...patterns: readonly RegExp[]): Variant['verify'] {
  return ({ code, diagnoses, output }) => {
    expect(diagnoses, output).toMatchObject([{ nodes }]);
    const text = diagnoses
      .flatMap(({ summary, source, hint, fix }) => [summary, source, hint, `fix: ${fix}`])
      .join(' ');
    for (const pattern of patterns) expect(text, output).toMatch(pattern);
    expect(code, output).toBe(1);
  };
}

function typeKeepalived(node: string) {
  const conf = readFileSync(join(FIXTURES, 'tracker-down-from-start', node, 'keepalived.conf'), 'utf8');
  const script = `echo '${conf}' > /etc/keepalived/keepalived.conf
    echo net.ipv4.ip_forward=1 > /etc/sysctl.d/lvs.conf; sysctl -qp /etc/sysctl.d/lvs.conf
    systemctl -q enable --now keepalived`;
  return [node, 'sh', '-ec', script] as const;
}

export const CAUSE_VARIANTS: readonly Variant[] = [
  {
    ...fromFixture('empty-web-root', 'lab.yaml', '--bail'),
    verify: expectCause(['lb1'], /rs1 responds to `GET \/` with the status 403/, /^(?!.*status_code)/),
  },
  {
    ...fromFixture('gateway-is-one-director', 'hosts', '--grep', 'forwards|lb1 loses power'),
    verify: expectCause(['web2'], /fix: on web2, make 10.8.0.1 the default gateway$/),
  },
  {
    ...fromFixture('standby-preference-not-sent', ...PAIR, 'lb1/bird.conf', 'lb2/bird.conf', '--bail'),
    verify: expectCause(
      ['lb2'],
      /meant as a standby, but gw uses it as a next hop.* does not send the MED .* lb2\/bird.conf:5 /,
      /fix: on lb2, add `allow bgp_med;` after lb2\/bird.conf:9$/,
    ),
  },
  {
    ...fromFixture('standby-by-static-med', ...PAIR, 'lb1/bird.conf', 'lb2/bird.conf', '--grep', 'forwards'),
    verify: expectOutput(0, /gw routes 198.51.100.7 to lb1, with lb2 on standby/),
  },
  {
    ...fromFixture('route-via-neighbour', 'bird.conf', '--bail'),
    verify: expectCause(
      ['lb1', 'lb2'],
      /BIRD does not send the route to 198.51.100.7, because its gateway is the BGP neighbour itself.* bird.conf:5 /,
      /next hop self/,
    ),
  },
  {
    ...fromFixture('backup-has-vip-on-lo', 'hosts', '--bail'),
    verify: expectCause(['lb1', 'lb2'], /fix: on lb1 and lb2, set net.ipv4.conf.all.arp_ignore=1/),
  },
  {
    ...fromFixture('arp-settings-in-unapplied-script', 'hosts', '--grep', 'responds'),
    verify: expectOutput(3, /may be due to lb1 without \/opt\/web\/prepare.sh/),
  },
  {
    ...fromFixture('proftpd-active-port', 'lab.yaml', '--bail'),
    verify: expectCause(['rs1'], /translates only port 20.*`RootRevoke off`/, /^(?!.*connect_from_port_20)/),
  },
  {
    ...fromFixture(
      'route-stays-without-proxy',
      'haproxy.cfg',
      'lb1/frr.conf',
      'lb2/frr.conf',
      '--bail',
      '--grep',
      'haproxy on lb1 is stopped',
    ),
    verify: expectCause(['lb1'], /without haproxy, so it is still announced.* lb1\/frr.conf:6 +network 198/),
  },
  {
    ...fromFixture('ipv6-checks-leave-from-vip', ...PAIR, '--bail'),
    verify: expectCause(
      ['lb1', 'lb2'],
      /use the VIP 2001:db8:1::100 as their source.* lb1\/keepalived.conf:7 /,
      /preferred_lft 0.* fix: .*`2001:db8:1::100\/128`/,
    ),
  },
  {
    ...fromFixture('notify-flushes-table', 'keepalived.conf', '--grep', 'forwards', '--bail'),
    verify: expectCause(['lb1'], /notify_master script \S+master.sh runs `ipvsadm -C`.* master.sh:3 /),
  },
  {
    ...fromFixture('sync-interface', 'lab.yaml', '--bail'),
    verify: expectCause(['lb1'], /lvs_sync_daemon on eth1 \(lan\), but lb2 has eth0 \(wan\).* lb1.conf:2 /),
  },
  {
    ...fromFixture('force-persist', 'haproxy.cfg', '--grep', 'rs1 is stopped', '--bail'),
    verify: expectCause(['lb1'], /`force-persist` sends .* haproxy.cfg:11 /),
  },
  {
    ...fromFixture('tracker-down-from-start', 'lab.yaml', '--grep', 'forwards|lb1 is killed:'),
    changes: ['lb1', 'lb2'].map(typeKeepalived),
    verify(outcome) {
      const cause =
        /local_web: it fails on lb1 and lb2 from the start.*keepalived.conf:2 .*nothing listens on port 8088/;
      expectCause(['lb1', 'lb2'], cause)(outcome);
      expect(outcome.results.filter(({ verdict }) => verdict === 'failed')).toMatchObject([{ id: 'script.works' }]);
      expect(outcome.output).toMatch(/^passed failover.master/m);
    },
  },
  {
    ...fromVersions('reload-appends-list-entry', ...PAIR, 'lb1/frr.conf', 'lb2/frr.conf'),
    verify: expectOutput(
      1,
      /a restart is needed: .*frr.conf:2: .* has no `seq`, so the reload has put it after `deny any`/,
    ),
  },
  {
    ...fromVersions('reload-loses-moved-vip', ...PAIR),
    verify: expectOutput(
      1,
      /a restart is needed: .*keepalived.conf:8: 10.0.0.102 moves from mail to shop, an instance above it/,
      /the new version works after a fresh start/,
      /^(?![\s\S]*(the effect of|adverts with ID \d+ is missing))/,
    ),
  },
];
