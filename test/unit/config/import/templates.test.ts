import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { importArguments } from '../../../../src/app/cli/commands/import.ts';
import { loadLab } from '../../../../src/app/library/load-lab.ts';
import { findTemplateError } from '../../../../src/programs/common/template.ts';
import { DR_HOSTS, type Files, writeFiles } from '../../../support/host-folders.ts';
import { renderVirtualServer } from '../../../support/keepalived-configs.ts';

describe('a line', () => {
  it.each([
    'server {{ host }} {{ hostvars[host].ip }}:80 check',
    'priority {{priority}}',
    "state {{ 'MASTER' if first else 'BACKUP' }}",
    'priority {{ 100 - index }}',
    'bind {{ ports | default({}) }}',
    '{%- for host in groups.web %}',
    '{# managed by Ansible #}',
    '{{ range service "web" }}',
    '{{- .Address -}}',
    '{{#servers}}',
    'router bgp <%= @asn %>',
    '<% @servers.each do |server| -%>',
    '<%- | String $vip | -%>',
    '<%if @backup%>',
    '%{ for server in servers ~}',
    'auth_pass "{{ password }}"',
    'VIP="<%= @vip %>"',
    '-A INPUT ! -s {{ network }} -j DROP',
    'content_by_lua_block { ngx.say("}") } listen {{ port }};',
    'docker inspect -f {{ format }} web',
  ])('is a template: %s', (line) => expect(findTemplateError('a.conf', `a\n${line}\n`)?.location?.line).toBe(2));

  it.each([
    // biome-ignore-start lint/suspicious/noTemplateCurlyInString: these are variables of other languages
    'return 200 ${host}${request_uri};',
    'bind "${VIP}:80"',
    'echo ${x%y} ${#list[@]} ${x%%if} ${a:-{}}',
    // biome-ignore-end lint/suspicious/noTemplateCurlyInString: see above
    'content_by_lua_block {\n  local t = {{name = "a"}, {b}}\n  -- it\'s }\n  local u = {{x}}\n}',
    "content_by_lua '\n  local t = {{x}}\n';",
    "sub_filter '{{ name }}' 'a';",
    'add_header X-Example "{{name}}";',
    "return 200 '<p>\n{{ message }} {% if a %}</p>';",
    'http-request deny if { path -m sub <% }',
    'server {# a comment, {{ name }}',
    'log-format %{+Q}o\\ %[src]\\ {%ci}\\ <%ci>\\ {%[var(txn.a)]}\\ %{+json}o',
    'http-request return lf-string "{\\"a\\":{\\"b\\":\\"%[src]\\"}}"',
    'http-check send body \'{"a":{"b":{}}}\'',
    'http-request deny if !{ src 10.0.0.0/8 } ! { path /a }',
    'tcp dport {{ 22, 80 }, 443} ip saddr {{ $a, $b }} tcp dport {{ http, https }}',
    'for port in {{80..82},443} {{a,b},{c,d}}; do :; done',
    "docker inspect -f '{{.State.Running}}' web",
    'docker inspect \\\n  --format {{.State.Pid}} web',
    'RS=$(docker inspect -f "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}" web)',
    "FORMAT='{{json .State}}'",
    'script "docker inspect -f \'{{ .State.Running }}\' web"',
    '# {{ ansible_managed }}',
    '! {{ ansible_managed }}',
    'priority 100 ! was <%= @priority %>',
    '/* {{ ansible_managed }}\n   {% if a %} */',
    'if net ~ [ 10.0.0.0/8{24,32} ] then {{ accept; }}',
  ])('is valid: %s', (line) => expect(findTemplateError('a.conf', `a\n${line}\n`)).toBeUndefined());

  // biome-ignore lint/suspicious/noTemplateCurlyInString: envsubst replaces this
  it.each(['listen ${PORT};', 'script "/opt/check.sh {{ vip }}"'])('is a template only by its name: %s', (line) =>
    expect(['a.conf', 'a.conf.template'].map((file) => Boolean(findTemplateError(file, line)))).toEqual([false, true]),
  );

  it.each(['priority @PRIORITY@', 'bind __VIP__:80', 'server a %%ADDRESS%%:80'])('has a placeholder: %s', (line) =>
    expect(['a.conf', 'a.conf.in'].map((file) => Boolean(findTemplateError(file, line)))).toEqual([false, true]),
  );

  it('has no placeholder in a condition of keepalived, or in a comment', () =>
    expect(findTemplateError('a.conf.in', '@LB1 priority 100 # was @PRIORITY@')).toBeUndefined());

  it('is shown without its secrets', () =>
    expect(findTemplateError('a.conf', 'auth_pass Zq7x9Kp2 {{ more }}')?.source).not.toContain('Zq7x9Kp2'));
});

describe('a template is refused with exit code 2', () => {
  const HAPROXY = 'frontend web\n  bind :80\n  default_backend web\nbackend web\n  server {{ name }} {{ ip }}:80\n';
  const NGINX = 'events {}\nhttp {\n  include conf.d/*.conf;\n}\n';
  const SITE = 'server {\n  listen <%= @port %>;\n}\n';
  const FIREWALL = '*filter\n-A INPUT -s {{ network }} -j DROP\nCOMMIT\n';
  const keepalived = { 'keepalived.conf': renderVirtualServer() };
  const nameInLab = (keys: string) => ({
    'lab.yaml': `lab: mine\nsegments: { lan: 10.0.0.0/24 }\nnodes:\n  lb: { kind: director, lan: 10.0.0.2, ${keys} }\n`,
  });

  it.each<[template: string, text: string, args: string[], others?: Files]>([
    ['haproxy.cfg.j2', HAPROXY, ['haproxy.cfg.j2']],
    ['haproxy.cfg', HAPROXY, ['keepalived.conf', 'haproxy.cfg'], keepalived],
    ['site.conf', SITE, ['site.conf']],
    ['ldirectord.cf', 'virtual={{ vip }}:80\n\treal=10.0.0.21:80 gate\n', ['ldirectord.cf']],
    ['frr.conf', 'router bgp {{ asn }}\n', ['frr.conf']],
    ['bird.conf', 'router id {{ .RouterID }};\nprotocol device {\n}\n', ['bird.conf']],
    ['dpvs.conf', 'netif_defs {\n  pktpool_size {{ size }}\n}\n', ['keepalived.conf', 'dpvs.conf'], keepalived],
    ['rules.v4', FIREWALL, ['keepalived.conf', 'rules.v4'], keepalived],
    ['rules.sh', '#!/bin/sh\nipvsadm -A -t {{ vip }}:80 -s rr\n', ['rules.sh']],
    ['unknown', '{% include "other" %}\n', ['unknown']],
    ['conf.d/a.conf', SITE, ['nginx.conf'], { 'nginx.conf': NGINX }],
    ['conf.d/a.conf.erb', SITE, ['nginx.conf'], { 'nginx.conf': NGINX }],
    [
      'a.conf',
      'global_defs {\n  router_id <%= @id %>\n}\n',
      ['k.conf'],
      { 'k.conf': `include a.conf\n${renderVirtualServer()}` },
    ],
    ['a.conf.j2', '{{ instances }}\n', ['k.conf'], { 'k.conf': `include a.conf\n${renderVirtualServer()}` }],
    ['lb1/etc/haproxy/haproxy.cfg', HAPROXY, ['.'], DR_HOSTS],
    ['lb1/etc/haproxy/haproxy.ctmpl', HAPROXY, ['.'], DR_HOSTS],
    ['lb1/etc/iptables/rules.v4.j2', FIREWALL, ['.'], DR_HOSTS],
    ['web2/etc/sysctl.conf', 'net.ipv4.conf.all.arp_ignore = {{ level }}\n', ['.'], DR_HOSTS],
    ['a.cfg', HAPROXY, ['lab.yaml'], nameInLab('haproxy: ./a.cfg')],
    ['a.cf', 'virtual={{ vip }}:80\n', ['lab.yaml'], nameInLab('ldirectord: ./a.cf')],
    ['a.cfg', HAPROXY, ['lab.yaml'], nameInLab('files: { /etc/haproxy/haproxy.cfg: ./a.cfg }')],
  ])('as %s (%#)', (template, text, args, others = {}) => {
    const folder = writeFiles(mkdtempSync(join(tmpdir(), 'templates-')), { ...others, [template]: text });
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const paths = args.map((name) => join(folder, name));
    const load = () => importArguments(paths, {}, () => undefined).map((argument) => loadLab(argument));
    const message = `${template}:\\d+:\\d+ this is a template, not a configuration; import the rendered file instead`;
    expect(load).toThrow(expect.objectContaining({ exitCode: 2, message: expect.stringMatching(message) }));
  });
});

it("accepts a template that nothing loads beside a program's file in the folder of a host", () => {
  const files = { ...DR_HOSTS, 'lb1/etc/keepalived/mail.tmpl': '{{ .Node }} is now {{ .State }}\n' };
  const folder = writeFiles(mkdtempSync(join(tmpdir(), 'templates-')), files);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  expect(() => importArguments([folder], {}, () => undefined).map((argument) => loadLab(argument))).not.toThrow();
});
