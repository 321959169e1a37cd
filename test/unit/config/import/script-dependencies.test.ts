import { expect, it } from 'vitest';

const analyze = (lines: string) => findScriptDependencies('/opt/check.sh', `#!/bin/bash\n${lines}\n`);

it.each([
  'ps -ef | grep -v grep | grep "[h]aproxy"',
  'sudo -u haproxy /usr/bin/timeout 2 pgrep -x haproxy',
  'killall \\\n  -s 0 haproxy',
  'export NAME=haproxy\n[ `ps -C $NAME --no-header | wc -l` -gt 0 ]',
])('finds the process of %j', (lines) => expect(analyze(lines).processes).toEqual(['haproxy']));

it.each([
  ['quotes instead of backticks', "COUNT='ps -C haproxy --no-header | wc -l'\n[ $COUNT -gt 0 ]"],
  ['a command inside a test', 'if [ pidof haproxy ]; then exit 0; else exit 1; fi'],
  ['a function that is never called', 'main() { pidof haproxy || return 1; }'],
  ['a missing fi', 'if pidof haproxy; then\n  exit 0'],
])('finds the process of a script with %s, so that the script runs and fails', (_, lines) =>
  expect(analyze(lines).processes).toEqual(['haproxy']),
);

it.each([
  ['pidof httpd || pidof apache2', true],
  ['pidof httpd || pidof apache2 || systemctl stop keepalived', true],
  ['if ! pidof httpd && ! pidof apache2; then exit 1; fi', true],
  ['[ $(pgrep -c httpd) -gt 0 -o $(pgrep -c apache2) -gt 0 ]', true],
  ['pidof haproxy && pidof stunnel && curl -o /dev/null localhost', false],
  ['pidof haproxy || systemctl stop keepalived\npidof stunnel || systemctl stop keepalived', false],
])('%j may accept any one process: %s', (lines, expected) => expect(analyze(lines).hasAlternatives).toBe(expected));

it.each<[string, Partial<ScriptDependencies>]>([
  ['[ -f /run/drain ] && exit 1\nexit 0', { flagFile: '/run/drain' }],
  ['if [[ -e /run/drain ]]; then exit 1; fi', { flagFile: '/run/drain' }],
  ['if ! [[ -f /run/ready ]]; then exit 1; fi', { flagFile: undefined }],
  ['if test ! -f /run/ready; then exit 1; fi', { flagFile: undefined }],
  ['curl -s localhost:9200/health 2> /dev/null | grep -q green', { readsResponse: true }],
  ['BODY=$( curl -s localhost/healthz )\n[ "$BODY" = ok ]', { readsResponse: true }],
  ['curl -sf localhost 2> /dev/null | head -1', { readsResponse: false }],
  ['[ "$(curl -so /dev/null -w "%{http_code}" localhost)" = 200 ]', { readsResponse: false }],
  ['export PORT=6443\ncurl -k \\\n  https://localhost:$PORT/', { listeners: [{ port: '6443', usesTls: true }] }],
])('%j has %j', (lines, expected) => expect(analyze(lines)).toMatchObject(expected));
