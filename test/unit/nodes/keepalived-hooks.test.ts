import { expect, it } from 'vitest';
import { explainInexactReload } from '../../../src/programs/keepalived/hooks.ts';

const FILES = {
  'keepalived.conf': `$DEVICE=eth0
$WEIGHT=1
global_defs {
  vrrp_notify_fifo_script /etc/keepalived/fifo.sh
  shutdown_script /bin/true
}
include conf.d/*.conf
vrrp_script alive { script /etc/keepalived/check.sh }
vrrp_instance A {
  priority 100
  @lb1 notify_master "/etc/keepalived/master.sh #1 \${DEVICE}" # takes over
  #notify_fault /bin/true
}
vrrp_instance B {
}`,
  'conf.d/web.conf': `virtual_server 10.0.0.100 80 {
  real_server 10.0.0.2 80 { weight $WEIGHT }
  quorum_up "logger up"
}`,
  'master.sh': '. "$(dirname "$0")/common.sh"',
  'common.sh': 'logger common',
  'fifo.sh': 'logger fifo',
  'check.sh': 'pidof nginx',
};

function hasChanged(from: string | RegExp, to: string): boolean {
  const install = (change: (text: string) => string) =>
    Object.fromEntries(Object.entries(FILES).map(([name, text]) => [`/etc/keepalived/${name}`, change(text)]));
  const [before, after] = [install((text) => text), install((text) => text.replace(from, to))];
  expect(after).not.toEqual(before);
  const node = { name: 'lb1' };
  return explainInexactReload({ node, files: before }, { node, files: after }) !== undefined;
}

it.each([
  ['an argument', '#1', '#2'],
  ['a condition', '@lb1', '@lb2'],
  ['a parameter of a hook', 'eth0', 'eth1'],
  ['an added hook', '#notify_fault', 'notify_fault'],
  ['a removed hook', 'shutdown_script /bin/true', ''],
  ['a hook that moves to another instance', /( {2}@lb1.*\n)([\s\S]*B \{\n)/, '$2$1'],
  ['a hook in an included file', 'logger up', 'logger down'],
  ['a removed include', 'include conf.d/*.conf', ''],
  ['a script', 'logger fifo', 'true'],
  ['a file that a script reads', 'logger common', 'true'],
])('detects %s', (_, from, to) => expect(hasChanged(from, to)).toBe(true));

it.each([
  ['a priority', 'priority 100', 'priority 90'],
  ['a comment', 'takes over', 'wins'],
  ['spacing', 'quorum_up ', '\tquorum_up   '],
  ['another parameter', '$WEIGHT=1', '$WEIGHT=2'],
  ['a hook of another director', '#notify_fault', '@lb2 notify_fault'],
  ['a real server', '10.0.0.2', '10.0.0.3'],
  ['a tracked script', 'pidof nginx', 'pidof haproxy'],
])('ignores %s', (_, from, to) => expect(hasChanged(from, to)).toBe(false));
