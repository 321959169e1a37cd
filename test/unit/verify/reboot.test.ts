import { describe, expect, it } from 'vitest';
import type { RebootStep } from '../../../src/core/model/step.ts';
import { compareBoots } from '../../../src/deploy/machines/differences.ts';
import type { Sections } from '../../../src/deploy/machines/state.ts';
import { evaluatePersistence, evaluateRestoration } from '../../../src/verify/checks/configuration/reboot.ts';

const toBoot = (state: Sections) => ({ initial: state, state: { links: ['[]'], ...state } });
const setSysctl = (line: string) => ({ sysctls: [`/proc/sys/net/ipv4/${line}`] });
const [ACCEPT, DROP, OUTPUT] = ['-A INPUT -p tcp -j ACCEPT', '-A INPUT -j DROP', '-A OUTPUT -j DROP'];
const toIptables = (...rules: string[]) => ({ iptables: ['*filter', ...rules, 'COMMIT'] });
const toNft = (...rules: string[]) => ({ nft: ['table inet own {', '\tchain input {', ...rules, '\t}', '}'] });
const NGINX = { units: ['nginx.service loaded active running'] };

it.each<[string, Sections, Sections, string[]]>([
  ['a sysctl', setSysctl('ip_forward:1'), setSysctl('ip_forward:0'), ['net.ipv4.ip_forward = 1']],
  ['a default that follows the memory', setSysctl('tcp_mem:10'), setSysctl('tcp_mem:11'), []],
  ['a disabled service', NGINX, {}, ['nginx (not enabled)']],
  ['a failed service', { ...NGINX, enabled: ['nginx.service'] }, {}, ['nginx (did not start)']],
  ['a service that was only stopped', {}, NGINX, ['`systemctl stop nginx`']],
  ['a firewall that only the boot loads', {}, { iptables: ['*filter', ':INPUT DROP [0:0]'] }, ['the firewall rules']],
  ['an empty firewall', { iptables: ['*filter', ':INPUT ACCEPT [1:2]', 'COMMIT'] }, {}, []],
  ['the order of iptables rules', toIptables(ACCEPT, DROP), toIptables(DROP, ACCEPT), ['the firewall rules']],
  ['the order of nft rules', toNft('accept', 'drop'), toNft('drop', 'accept'), ['the firewall rules']],
  ['the order of chains', toIptables(DROP, OUTPUT), toIptables(OUTPUT, DROP), []],
  ['the order in a set', { ipset: ['add a ::1', 'add a ::2'] }, { ipset: ['add a ::2', 'add a ::1'] }, []],
  ['a table', { 'ipvs-table': ['-A -t 10.0.0.1:80 -s rr'] }, {}, ['the IPVS table']],
  ['a socket', { listeners: ['tcp LISTEN 0 1 *:80 *:*'] }, {}, ['tcp port 80']],
])('compares %s across a reboot', (_, before, after, lost) =>
  expect(compareBoots(toBoot(before), toBoot(after)).lost).toEqual(lost),
);

describe('the verdict of a reboot', () => {
  const step: RebootStep = {
    kind: 'reboot',
    hazard: 'rebooted server',
    nodes: ['a', 'b'],
    stickyAddresses: [],
    isAccepted: false,
  };
  const toOutcome = (lost: string[], unrestored: string[] = []) => ({
    reboot: { node: 'a', lost, unrestored },
    reasons: [],
  });

  it('passes if all lasts, and names the other nodes', () =>
    expect(evaluatePersistence({}, step, toOutcome([]))).toMatchObject({
      verdict: 'passed',
      untested: ['a reboot of b: only a is rebooted'],
    }));

  it('fails for a loss only with --strict, unless it is accepted', () => {
    const outcome = toOutcome(['x']);
    expect(evaluatePersistence({}, step, outcome)).toMatchObject({ verdict: 'unprotected', gap: 'a lost x' });
    expect(evaluatePersistence({ isStrict: true }, step, outcome).verdict).toBe('failed');
    expect(evaluatePersistence({ isStrict: true }, { ...step, isAccepted: true }, outcome).verdict).toBe('unprotected');
  });

  it('is no pass without a reboot', () => {
    expect(evaluatePersistence({}, step, { reasons: ['x'] }).verdict).toBe('measured');
    expect(evaluatePersistence({ isStrict: true }, step, { reasons: ['x'] }).verdict).toBe('inconclusive');
  });

  it('is inconclusive if something did not come back', () => {
    expect(evaluateRestoration(toOutcome(['x'])).verdict).toBe('passed');
    expect(evaluateRestoration(toOutcome(['x'], ['x'])).verdict).toBe('inconclusive');
  });
});
