import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Writes the files of a pair like the control plane of a private cloud. Every fourth listener has TLS. */
export function writeProxyPair(folder, listenerCount = 20) {
  const write = (path, ...lines) => {
    writeFileSync(path, `${lines.flat(Infinity).join('\n')}\n`);
    return path;
  };
  const writeDirector = (name, priority) => {
    mkdirSync(join(folder, name));
    return write(
      join(folder, name, 'keepalived.conf'),
      ['global_defs {', `router_id ${name}`, 'script_user root', 'enable_script_security', '}'],
      ['vrrp_script proxy_responds {', 'script "/usr/bin/curl -fsS -m 2 -o /dev/null http://127.0.0.1:8404/alive"'],
      ['interval 5', 'timeout 3', 'fall 2', 'rise 2', '}'],
      ['vrrp_instance API {', 'state BACKUP', 'interface eth0', 'virtual_router_id 71', `priority ${priority}`],
      ['advert_int 1', 'virtual_ipaddress {', '10.71.0.100/24', '}', 'track_script {', 'proxy_responds', '}', '}'],
    );
  };
  const formatListener = (n) => [
    [`frontend api${n}`, `bind 10.71.0.100:${9000 + n}${n % 4 === 0 ? ' ssl crt /etc/haproxy/api.pem' : ''}`],
    ['option forwardfor', `default_backend api${n}`],
    [`backend api${n}`, 'balance roundrobin', 'option httpchk GET /healthcheck'],
    [1, 2, 3].map((host) => `server control${host} 10.71.0.2${host}:${9000 + n} check inter 12000 rise 3 fall 3`),
  ];
  const proxy = write(
    join(folder, 'haproxy.cfg'),
    ['global', 'maxconn 4000', 'defaults', 'mode http', 'retries 3', 'option redispatch'],
    ['timeout connect 5s', 'timeout client 50s', 'timeout server 50s', 'timeout check 10s'],
    ['frontend alive', 'bind 127.0.0.1:8404', 'monitor-uri /alive'],
    Array.from({ length: listenerCount }, (_, i) => formatListener(i + 1)),
  );
  return [writeDirector('lb1', 100), writeDirector('lb2', 90), proxy];
}
