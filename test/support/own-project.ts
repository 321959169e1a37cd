import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const VRRP_PASSWORD = 'hunter42';

const formatDirector = (priority: number) => `vrrp_instance VI {
    state BACKUP
    interface eth0
    virtual_router_id 60
    priority ${priority}
    include auth.conf
    virtual_ipaddress {
        10.60.0.100/24
    }
}
`;

const AUTHENTICATION = `authentication {
    auth_type PASS
    auth_pass ${VRRP_PASSWORD}
}
`;

const FILES = {
  'labs/web/lab.yaml': `lab: own-web
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48, files: { /root/note: ./note.txt } }
  lb: { kind: director, lan: 10.20.0.1, keepalived: ./keepalived.conf, files: { /etc/keepalived/conf.d/web.conf: ./conf.d/web.conf } }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1 } }
scenario:
  - run: { on: client, command: curl -s -m 1 10.20.0.100, matches: rs1, within: 10s }
  - run: { on: client, command: cat /root/note, matches: from the user }
`,
  'labs/web/note.txt': 'from the user\n',
  'labs/web/keepalived.conf': 'include conf.d/*.conf\n',
  'labs/web/conf.d/web.conf': `virtual_server 10.20.0.100 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 10.20.0.2 80 {
        weight 1
    }
}
`,
  'labs/web/unused.key': 'no lab names this file\n',
  'lb1/keepalived.conf': formatDirector(100),
  'lb2/keepalived.conf': formatDirector(90),
  'lb1/auth.conf': AUTHENTICATION,
  'lb2/auth.conf': AUTHENTICATION,
  'haproxy.cfg': `defaults
    mode http
    timeout connect 1s
    timeout client 1m
    timeout server 1m

frontend web
    bind :80
    default_backend servers

backend servers
    server rs1 10.60.0.21:80
`,
};

/** A pair that fails its test, because keepalived does not notice when HAProxy dies. */
export const LOOSE_FILES = ['lb1/keepalived.conf', 'lb2/keepalived.conf', 'haproxy.cfg'];

/** Writes a user's project: `LOOSE_FILES`, and the lab `own-web` in labs/web, which passes. Returns the folder. */
export function writeOwnProject(folder: string): string {
  for (const [name, content] of Object.entries(FILES)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return folder;
}
