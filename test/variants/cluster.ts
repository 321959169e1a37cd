// Clusters that are broken where a planned fault does not look, and sound ones that differ from the built-in servers.
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Variant } from '../support/variant.ts';

const FIXTURES = 'test/fixtures/verdicts';

/** The exit code of each lab, a result that it must report, and its diagnosis. */
const EXPECTED: Record<string, readonly [code: number, result: RegExp, diagnosis?: RegExp]> = {
  // Without the heartbeat link, both directors are masters.
  'adverts-on-other-link': [1, /^passed failover.master VI.*^failed vrrp.standby VI: .*lb2 is in the MASTER state/ms],
  'anycast-one-next-hop': [1, /^failed bgp.nexthops .* to dns\d$/m, /bgp bestpath as-path multipath-relax/],
  'backup-fails-later': [
    1,
    /^failed cluster.stable .* lb2 changed the weight of rs\d in web from 1 to none/m,
    /health check/,
  ],
  'backup-ignores-arp': [1, /^failed vip.arp web: no node replied; the active director is lb2/m],
  'backup-in-fault': [1, /^failed vrrp.standby VI: lb1 is master; lb2 is in the FAULT state/m],
  'backup-misses-idle-server': [1, /^failed service.servers web: .* no request reached rs2/m, /no route/],
  'backup-lab-certificate': [1, /^failed service.certificate shop: .* the lab's own, and not valid for shop/m],
  'backup-rejects-large': [1, /^failed service.integrity .*status 400/m],
  'backup-serves-sorry-page': [1, /^failed failover.outage web: .*status 200 from lb2/m, /sets mark 1/],
  'backup-wrong-certificate': [1, /^failed service.certificate shop: .* not valid for shop.example.com/m],
  'certificate-declared-host': [1, /^failed service.certificate shop: .* not valid for api.example.com/m],
  'certificate-invalid': [1, /^failed service.certificate shop: .* not valid for shop.example.com and has expired/m],
  'certificate-not-yet-valid': [1, /^failed service.certificate shop: .* is not valid yet/m],
  'close-not-forwarded': [1, /^failed traffic.closes web: 0 of 19 closes/m, /FIN -j DROP/],
  'delay-counts-as-loss': [0, /^measured fault.impact web: .* median latency 9\d\d ms/m],
  'delayed-for-ever': [1, /^failed fault.outage .*responses up to 6\d\d ms late/m, /still tries the failed rs2/],
  'dns-on-directors': [0, /^passed failover.outage 10.60.0.100:53:/m],
  'dns-other-address': [1, /^failed failover.outage web: .*NOERROR with other records/m],
  'dns-own-zone-only': [0, /^passed service.integrity names/m],
  'dns-server-lacks-zone': [1, /^failed service.responds dns: .*NXDOMAIN from rs2/m],
  'drain-by-command': [0, /^measured fault.connections web: .*after: lb2 ×200;/m],
  'drain-leaves-traffic': [1, /^failed fault.connections web: .*still gets traffic/m, /local-preference 0/],
  'ecmp-mh-fallback-restart': [1, /^failed scheduler.table web: .* of 250 clients get another server/m],
  'ecmp-mh-order': [1, /^failed scheduler.table web: .* another server from lb2 than from lb1/m],
  'ecmp-resilient-group': [0, /^measured fault.connections web: on return, 0% of 200 connections moved/m],
  'ecmp-sync-by-script': [0, /^passed fault.connections web: on return, .* 0% broke/m],
  'ecmp-hash-hides-director': [1, /^failed fault.outage web: outage [6-9]\.\d+ s/m],
  'ecmp-persistence': [
    1,
    /^passed persistence.sticky hashed.*^failed persistence.sticky web/ms,
    /chooses its own server/,
  ],
  'ecmp-rr-with-sloppy-tcp': [1, /^failed fault.outage web: .* open connections survived.*first break: reset/m],
  'ecmp-without-sloppy-tcp': [1, /^failed fault.outage web: [^\n]* 0 of 1 open connections survived/ms],
  'failback-after-health-check': [0, /^passed return.outage web/m],
  'failback-before-proxy': [
    1,
    /^failed return.outage .*health checks of its proxy can take/m,
    /the traffic returns before the health checks of the proxy have restored a server/,
  ],
  'failback-before-slow-proxy': [1, /^failed return.outage .*health checks of its proxy can take/m],
  'failback-breaks-flows': [1, /^failed return.outage web: .* 0 of 2 idle connections survived/m, /takes the VIP back/],
  'failback-empty-table': [1, /^failed return.outage web: lb1 is master after 3/m, /the table is empty/],
  'failback-ignores-limit': [1, /^failed return.outage web: outage \d+\.\d+ s/m],
  'fault-not-silent': [3, /^inconclusive fault.silence kill:rs1: kill:rs1 was not silent/m],
  'fault-without-effect': [3, /^inconclusive fault.effect stop:lb1\/proxy: .* still listens on tcp:80/m],
  'fault-without-service': [3, /^inconclusive fault.ready .*no service of 10.30.0.100/m],
  'hash-hides-server': [0, /(^passed fault.outage web: [^\n]*first break.*){2}/ms],
  'health-page-lacks-text': [1, /^failed health.result web: lb: HTTP_GET of rs2 \S+ fails$/m, /10.30.0.3:80/],
  'hung-proxy': [0, /^warning fault.impact web: .*no tracker moved the traffic away from the hung haproxy/m],
  'idle-connection': [1, /^passed service.idle web.*^failed service.idle web: 0 of 4 idle/ms, /idle for 4.00 s/],
  'killed-keepalived-keeps-vip': [1, /^failed vip.arp web: lb\d and lb\d replied/m],
  'large-page': [0, /^passed failover.outage web/m],
  'limit-and-phase': [1, /^failed fault.outage web: outage 2\.[89]/m, /the timers allow/],
  'limit-with-outage': [1, /^failed failover.outage web: outage [23]\./m],
  'link-drops-large-packets': [1, /^passed service.integrity web.*^failed service.integrity web: 0 of 1 responses/ms],
  'load-errors-on-backup': [1, /^failed (failover.outage|load.requests) .*status 503/m],
  'masquerade-by-nft': [0, /^passed nat.source web: 10.63.0.1 to 10.63.0.21/m],
  'one-path-drops-uploads': [1, /^failed service.integrity web/m, /On rs2, .* drops packets/],
  'one-slow-server': [0, /^passed failover.outage web/m],
  'one-way-proxy-down': [0, /^passed fault.effect stop:lb/m],
  'own-datagram-too-large': [
    1,
    /^passed service.integrity strict.*^failed service.integrity narrow: 0 of.*^passed service.integrity tolerant: 4 of 4 large requests succeeded/ms,
  ],
  'own-site-without-json': [0, /^passed dr.bypass web/m],
  'partial-with-overlap': [1, /^failed service.integrity web/m],
  'power-off-bgp': [1, /^failed fault.outage web: outage [89]\./m, /hold time 9.00 s/],
  'probe-false-disarms': [1, /^failed service.servers web: .*no request reached rs2/m],
  'proxy-behind-lvs': [0, /^passed service.responds web: .*proxy2 ×20/m],
  'proxy-dead-backend': [1, /^failed service.responds 10.20.0.10:8443: .*status 503/m, /no available server/],
  'proxy-default-scenario': [1, /^failed service.responds 10.60.0.100:80: .*status 502/m],
  'proxy-maintenance': [0, /closed after 5\..*^passed fault.effect drain:.*^passed fault.effect unhealthy:/ms],
  'proxy-maintenance-page': [1, /^failed failover.outage .*status 200 with other content/m],
  'proxy-redirects': [0, /^passed failover.outage 10.60.0.100:80/m],
  'proxy-retries-dead-server': [1, /^failed service.available web: .*status 502/m],
  'proxy-routes-by-path': [0, /^passed service.integrity/m],
  'proxy-second-vip': [1, /^failed failover.outage 10.60.0.101:80: .*refused/m, /nothing listens/],
  'proxy-status-page': [0, /^passed service.responds 10.60.0.100:8404/m],
  'proxy-tls': [0, /^passed failover.outage 10.20.0.10:443/m],
  'rare-server-drops-downloads': [
    1,
    /^failed service.integrity web: \d+ of \d+ responses/m,
    /On rs2, .* drops packets/,
  ],
  'reload-hard-stop': [1, /^failed fault.outage .*closed after 30\./m, /hard-stop-after 30s.*haproxy.cfg:2/],
  'reload-revives-down-server': [1, /^failed fault.outage port80/m, /starts with rs3 up.*load-server-state-from-file/],
  'remote-client-after-failover': [1, /^failed failover.outage web, remote: the service did not recover/m],
  'restart-changes-scheduler': [1, /^failed table.scheduler api: lb1: lc; lb2: wrr/m],
  'scenario-keeps-services': [0, /^\w+ fault.\w+ tcp80: .*^passed service.responds tcp80/ms],
  'server-fault-other-service': [1, /^failed fault.impact api: .*lb still sends connections to rs1/m],
  'sorry-server-takes-over': [0, /^passed service.responds web: .*spare ×20/m],
  'source-hash-hides-server': [1, /^failed fault.outage web: outage \d+\.\d+ s/m],
  'source-hash-on-two-ports': [
    1,
    /^inconclusive fault.outage web: [^\n]* is not hashed to rs2.*^failed fault.outage api/ms,
  ],
  'spare-server-closed': [1, /^failed heal.outage .*first break: closed/m],
  'split-brain-other-service': [1, /^failed fault.impact api: .* while the VIP did not move/m, /ip_forward/],
  'starved-director-inconclusive': [0, /^measured fault.impact web/m],
  'status-with-other-page': [1, /^failed failover.outage web: .*status 200 with other content/m],
  'stick-table-hides-server': [1, /^failed fault.impact .*first break: closed/m],
  'sync-group-missing': [1, /^failed vrrp.sync VIP: lb1 is master of VIP, but not of GW/m, /vrrp_sync_group/],
  'tracker-failover-unchecked': [1, /^failed fault.outage api: the service did not recover/m, /ip_forward/],
  'tracker-slower-than-wait': [0, /^passed failover.master/m],
  'tunnel-black-hole-mysql': [1, /^failed service.integrity db/m, /tc filter/],
  'two-nodes-killed': [0, /^passed health.restored web/m],
  'udp-large-datagrams': [1, /^failed service.integrity radius/m, /MTU 1400/],
  'udp-on-vip': [1, /^failed service.responds 10.52.0.100:1194\/udp/m, /replies from 10.52.0.11 instead of VIP/],
  'udp-one-flow': [1, /(^failed fault.outage [^\n]* in 4 flows.*){2}/ms, /expire_nodest_conn/],
  'unhealthy-backend-closed': [1, /^passed fault.outage .*^failed fault.impact [^\n]*0 of 1 open/ms, /still serves/],
  'unhealthy-port-closed': [1, /^passed fault.outage (.*^failed fault.impact [^\n]*first break){2}/ms, /still serves/],
  'unhealthy-server-inhibited': [0, /^passed fault.outage web: .*1 of 1 open connections survived/m],
  'unhealthy-server-removed': [1, /^failed fault.outage web: .*0 of 1 open/m, /still serves/],
  'untracked-link': [
    1,
    /^failed fault.impact web: the service did not recover/m,
    /reacts when the link of lb1 on lan is cut/,
  ],
  'vip-without-vrrp': [1, /^failed fault.outage 10.52.0.100:80/m, /without a gratuitous ARP/],
};

/** The checks that fail in no other variant. */
const FAILING_CHECKS: Readonly<Record<string, readonly string[]>> = {
  'backup-fails-later': ['cluster.stable'],
  'backup-in-fault': ['vrrp.standby'],
  'backup-wrong-certificate': ['service.certificate'],
  'close-not-forwarded': ['traffic.closes'],
  'drain-leaves-traffic': ['fault.connections'],
  'ecmp-mh-order': ['scheduler.table'],
  'fault-not-silent': ['fault.silence'],
  'fault-without-effect': ['fault.effect'],
  'fault-without-service': ['fault.ready'],
  'idle-connection': ['service.idle'],
  'sync-group-missing': ['vrrp.sync'],
};

/** These test how a step drives the lab, which a replay does not repeat. */
const LIVE = [
  'drain-by-command',
  'ecmp-hash-hides-director',
  'ecmp-resilient-group',
  'hash-hides-server',
  'limit-and-phase',
  'masquerade-by-nft',
  'one-path-drops-uploads',
  'power-off-bgp',
  'proxy-maintenance',
  'source-hash-hides-server',
  'source-hash-on-two-ports',
  'spare-server-closed',
  'stick-table-hides-server',
  'udp-one-flow',
];

export const CLUSTER_VARIANTS = readdirSync(FIXTURES).map(
  (name): Variant => ({
    title: name,
    live: LIVE.includes(name),
    fails: FAILING_CHECKS[name],
    write(folder) {
      cpSync(join(FIXTURES, name), folder, { recursive: true });
      return [folder];
    },
    verify({ code, output, diagnoses }) {
      const [exitCode, result = /./, diagnosis] = EXPECTED[name] ?? [];
      expect(output).toMatch(result);
      expect(code, output).toBe(exitCode);
      if (diagnosis) expect(diagnoses[0]?.summary).toMatch(diagnosis);
    },
  }),
);
