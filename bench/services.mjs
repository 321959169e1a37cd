// npm run bench -- services lvs|haproxy [COUNT] [OPTION...]: tests a keepalived pair with COUNT (default 155) services on as
// many servers. It must get a verdict in five minutes and 2 GB on two cores. The options are those of `lab test`.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const [kind, count = '155', ...options] = process.argv.slice(2);
const VIPS = ['192.0.2.10', '192.0.2.11', '192.0.2.12'];
const services = Array.from({ length: Number(count) }, (_, i) => ({
  vip: VIPS[i % VIPS.length],
  port: 8000 + i,
  isHttp: i % 2 === 0,
  servers: (i % 5 ? [0, 1] : [0, 1, 2]).map((n) => `10.40.0.${21 + ((i + n) % Number(count))}`),
}));

// Without preempt_delay, a director whose link returns would take over before its health checks have passed again.
const renderInstance = (name, id, priority, device, addresses) => `vrrp_instance ${name} {
  interface ${device}
  virtual_router_id ${id}
  priority ${priority}
  virtual_ipaddress {
${addresses.map((address) => `    ${address}/24\n`).join('')}  }
${kind === 'haproxy' ? '  track_script {\n    haproxy\n  }\n' : '  preempt_delay 13\n'}}
`;

const renderRealServer = (address, isHttp) => `  real_server ${address} 80 {
    ${isHttp ? 'HTTP_GET {\n      url {\n        path /health\n        status_code 200\n      }' : 'TCP_CHECK {'}
      connect_timeout 3
    }
  }
`;

const renderVirtualServer = ({ vip, port, isHttp, servers }) => `virtual_server ${vip} ${port} {
  delay_loop 6
  lb_algo rr
  lb_kind NAT
  protocol TCP
${servers.map((address) => renderRealServer(address, isHttp)).join('')}}
`;

const renderKeepalived = (priority) =>
  kind === 'haproxy'
    ? `global_defs {\n  enable_script_security\n  script_user root\n}
vrrp_script haproxy {\n  script "/usr/bin/curl -fsm 1 http://127.0.0.1:7999/up"\n  interval 2\n}
${renderInstance('FRONT', 51, priority, 'eth0', VIPS)}`
    : `vrrp_sync_group ALL {\n  group {\n    FRONT\n    BACK\n  }\n}
${renderInstance('FRONT', 51, priority, 'eth0', VIPS)}${renderInstance('BACK', 52, priority, 'eth1', ['10.40.0.1'])}
${services.map(renderVirtualServer).join('')}`;

const renderListener = ({ vip, port, isHttp, servers }) => `listen s${port}
  bind ${vip}:${port}
${isHttp ? '  option httpchk GET /health\n' : ''}${servers.map((address, n) => `  server s${n} ${address}:80 check\n`).join('')}`;

const HAPROXY = `defaults\n  mode http\n  option redispatch\n  timeout connect 1s\n  timeout client 1m\n  timeout server 1m
frontend monitor\n  bind 127.0.0.1:7999\n  monitor-uri /up
${services.map(renderListener).join('')}`;

const folder = mkdtempSync(join(tmpdir(), 'lvslab-services-'));
const files = [150, 100].flatMap((priority, i) => {
  const texts = {
    'keepalived.conf': renderKeepalived(priority),
    ...(kind === 'haproxy' && { 'haproxy.cfg': HAPROXY }),
  };
  mkdirSync(join(folder, `lb${i + 1}`), { recursive: true });
  return Object.entries(texts).map(([name, text]) => {
    const path = join(folder, `lb${i + 1}`, name);
    writeFileSync(path, text);
    return path;
  });
});
const { status } = spawnSync('bin/lab', ['test', ...files, ...options], { stdio: 'inherit' });
rmSync(folder, { recursive: true });
process.exitCode = status ?? 1;
