import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../../src/cluster/provision/build-node-config.ts';
import { withServerPools } from '../../../../src/cluster/server-pools.ts';
import { withStandIns } from '../../../../src/cluster/stand-ins.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { findNodeByAddress, getHostName, getNode } from '../../../../src/core/model/lookup.ts';
import { findFaultStep, importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderManyServices } from '../../../support/keepalived-configs.ts';

const renderService = (vip: string, port: number, check: string) =>
  `virtual_server ${vip} ${port} {\nlb_kind DR\nprotocol TCP\nreal_server 10.40.0.21 ${port} {\n${check}\n}\n}\n`;
const renderGet = (keyword: string, lines: string) => `${keyword} {\nurl {\npath /status\n${lines}\n}\n}`;
const renderProxy = (bind: string, ...servers: readonly string[]) =>
  `listen a\n  bind ${bind}\n${servers.map((server, i) => `  server s${i} ${server} check\n`).join('')}`;

/** Returns the listeners and rules of a responder. */
function readResponder(lab: Lab, node: string, program = 'responder') {
  const { programs, files } = buildNodeConfig(lab, getNode(lab, node));
  const rules = String(files[`/lab/responder/${program}`]).split('\n').slice(0, -1);
  return { listeners: programs[program]?.command.slice(4), rules: rules.map((rule) => rule.replaceAll('\t', '|')) };
}

describe('a real server', () => {
  it('has a page only for the port and the host of its check', () => {
    const conf =
      renderService('10.40.0.100', 80, renderGet('HTTP_GET', 'status_code 301')) +
      renderService('10.40.0.100', 443, renderGet('SSL_GET', 'status_code 401\nvirtualhost a.test'));
    expect(readResponder(importFixture({ 'k.conf': conf }).lab, 'rs1')).toEqual({
      listeners: ['80', '443'],
      rules: ['page||80|10.40.0.21|/status|301|location: /json%0d%0a|', 'page||443|a.test|/status|401||'],
    });
  });

  it('serves TLS and plain TCP on one port', () => {
    const conf =
      renderService('10.40.0.100', 443, renderGet('SSL_GET', '')) + renderService('10.40.0.101', 443, 'TCP_CHECK {\n}');
    const { lab } = importFixture({ 'k.conf': conf });
    expect([lab.findings, lab.services.length, readResponder(lab, 'rs1').listeners]).toEqual([[], 2, ['443']]);
  });

  it('greets at once on a mail port, unless its clients may speak first', () => {
    const conf = [
      renderService('10.40.0.100', 25, 'SMTP_CHECK {\n}'),
      renderService('10.40.0.100', 587, 'SMTP_CHECK {\n}'),
      renderService('10.40.0.101', 587, 'SMTP_CHECK {\nconnect_port 2525\n}'),
    ];
    const { lab } = importFixture({ 'k.conf': conf.join('') });
    const delays = readResponder(lab, 'rs1').rules.map((rule) => rule.replace(/^greeting\|\||\|220 lvslab.*0a/g, ''));
    expect([lab.findings, delays]).toEqual([[], ['2525|200', '25|0', '587|200']]);
  });

  it("keeps the name nginx for the lab file's own steps", () => {
    const edit = (yaml: string) => `${yaml}scenario:\n  - fault: stop:rs1/nginx\n`;
    const { lab } = importFixture({ 'haproxy.cfg': renderProxy(':80', '10.40.0.21:80') }, { edit });
    expect(readResponder(lab, 'rs1', 'nginx').listeners).toEqual(['80']);
  });
});

describe('a stand-in on a director', () => {
  const importLocal = () => {
    const text = renderProxy('127.0.0.1:81', '10.40.0.21:80') + renderProxy(':80', '127.0.0.1:81', '127.0.0.1:82');
    return importFixture({ 'haproxy.cfg': text.replace('listen a', 'listen b') }).lab;
  };

  it('leaves the proxy its ports', () =>
    expect(readResponder(importLocal(), 'lb1', 'backend').listeners).toEqual(['82@127.0.0.1']));

  it('starts after the proxy if a script needs it', () => {
    const lab = withStandIns(importLocal(), [{ kind: 'port', port: 5432 }]);
    expect(buildNodeConfig(lab, getNode(lab, 'lb1')).programs['port-5432']?.after).toEqual(['haproxy']);
  });
});

describe('the mail server', () => {
  const importMail = (server: string, bind: string) =>
    importFixture({
      'k.conf': `global_defs {\nsmtp_server ${server}\nsmtp_alert\nnotification_email {\na@example.org\n}\n}\n${renderInstance(100)}`,
      'haproxy.cfg': renderProxy(bind, '10.40.0.21:25'),
    });

  it('is a node, on which the failover expects the mail', () => {
    const imported = importMail('10.40.0.5', ':25');
    const node = findNodeByAddress(imported.lab, '10.40.0.5');
    expect([node?.standIns?.[0]?.port, getNode(imported.lab, 'lb1').standIns]).toEqual([25, undefined]);
    expect(findFaultStep(imported, 'kill:lb1')?.during).toMatchObject([{ run: { node: node?.name } }]);
  });

  it('listens only on the loopback address if it is local', () =>
    expect(readResponder(importMail('localhost', '10.40.0.100:25').lab, 'lb2', 'mail').listeners).toEqual([
      '25@127.0.0.1',
    ]));

  it('is not tested if the proxy has its port', () => {
    const imported = importMail('127.0.0.1', ':25');
    expect(getNode(imported.lab, 'lb1').standIns).toBeUndefined();
    expect(imported.warnings.join()).toContain('mail to 127.0.0.1: your own program has port 25');
  });
});

describe('many backend servers', () => {
  const importServers = (count: number) => {
    const text = Array.from({ length: count }, (_, i) =>
      renderProxy(`:${8000 + i}`, `10.40.0.${21 + i}:80`).replace('listen a', `listen a${i}`),
    );
    return withServerPools(importFixture({ 'haproxy.cfg': text.join('') }).lab);
  };
  const listServers = ({ nodes }: Lab) => nodes.filter(({ kind }) => kind === 'realserver');

  it('keep their nodes while there are few', () => expect(listServers(importServers(8))).toHaveLength(8));

  it('share a node and a process unless a step names them, each with its own address and name', () => {
    const lab = importServers(13);
    expect(listServers(lab).map(({ name }) => name)).toEqual(['rs1', 'rs2']);
    const { programs, files } = buildNodeConfig(lab, getNode(lab, 'rs2'));
    expect(Object.keys(programs)).toEqual(['responder']);
    expect(Object.values(files).join()).toContain('server\t10.40.0.29\t80\trs9\n');
    expect([findNodeByAddress(lab, '10.40.0.29')?.name, getHostName(lab, 'rs9')]).toEqual(['rs9', 'rs2']);
  });

  it('in NAT mode share one node, apart from those of the service that is tested in full', () => {
    const lab = withServerPools(importFixture(renderManyServices(13)).lab);
    expect(listServers(lab).map(({ name }) => name)).toEqual(['rs1', 'rs2', 'rs3']);
  });
});
