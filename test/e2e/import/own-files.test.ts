/** Tests the user's files directly, with their real proxies and scripts. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { CLOCK_FLAGS, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import {
  renderInstance,
  renderPair,
  renderTrackingPair,
  renderVirtualServer,
} from '../../support/keepalived-configs.ts';

const folder = setUpLabSuite('own-files', (lab) => lab.startsWith('own-'));
const env = { XDG_STATE_HOME: join(folder, 'state') };
const TIMEOUT = { timeout: 600_000 };

type Files = Readonly<Record<string, string>>;

function writeFiles(name: string, files: Files): { cwd: string; configs: readonly string[] } {
  const cwd = join(folder, `own-${name}`);
  mkdirSync(cwd);
  for (const [file, text] of Object.entries(files))
    writeFileSync(join(cwd, file), text, { mode: file.endsWith('.sh') ? 0o755 : 0o644 });
  return { cwd, configs: Object.keys(files).filter((file) => /\.(conf|cfg)$/.test(file)) };
}

/** Runs the steps that match a pattern. The first one has the findings about the files. */
function testFiles(name: string, files: Files, steps: string, flags: readonly string[] = []) {
  const { cwd, configs } = writeFiles(name, files);
  return runLab(['test', ...configs, ...CLOCK_FLAGS, '--bail', '--verbose', '--grep', `correctly|${steps}`, ...flags], {
    cwd,
    env,
  });
}

const trackScript = (text: string): Files => ({
  ...renderTrackingPair('/etc/keepalived/check.sh'),
  'check.sh': `#!/bin/sh\n${text}\n`,
});

describe.concurrent('a supplied script', TIMEOUT, () => {
  it('gets the process and the host that it looks for, and the VIP follows each', async () => {
    const script = 'pgrep -x varnishd > /dev/null || exit 2\nping -c 1 -W 1 10.40.0.1 > /dev/null';
    const { code, stdout } = await testFiles('host', trackScript(script), 'loses|cannot restart');
    expect(stdout).toMatch(
      /fails without 10\.40\.0\.1 and varnishd[\s\S]*lb1 loses 10\.40\.0\.1[\s\S]*varnishd on lb1 is killed/,
    );
    expect(code, stdout).toBe(0);
  });

  it('runs under a wrapper, and gets the client certificate that it presents', async () => {
    const request =
      'curl -sm 2 --cacert /etc/app/ca.pem --cert /etc/app/client.crt --key /etc/app/client.key https://localhost:6443/';
    const files = { ...trackScript(request), ...renderTrackingPair('/usr/bin/timeout 5 /etc/keepalived/check.sh') };
    const { code, stdout } = await testFiles('wrapper', files, 'cannot restart');
    expect(stdout).toMatch(/fails without port 6443[\s\S]*client\.key, by a test certificate/);
    expect(code, stdout).toBe(0);
  });

  it('may accept either of two hosts', async () => {
    const script = 'ping -c 1 -W 1 10.40.0.1 || ping -c 1 -W 1 10.40.0.2';
    const { code, stdout } = await testFiles('fallback', trackScript(script), 'no other step');
    expect(stdout).toMatch(/fails without 10\.40\.0\.1\n/);
    expect(code, stdout).toBe(0);
  });

  it('may accept either of two processes, and give up by stopping keepalived', async () => {
    const script = 'pidof envoy || pidof traefik || systemctl start envoy || systemctl stop keepalived';
    const { code, stdout } = await testFiles('either', trackScript(script), 'cannot restart');
    expect(stdout).toMatch(/fails without envoy\n/);
    expect(code, stdout).toBe(0);
  });

  it.for([
    ['a port', trackScript('[ -e /run/healthy ] || curl -fsm 1 localhost:9000'), 'fails without /run/healthy\n'],
    ['a command line', renderTrackingPair('/usr/bin/pgrep -f varnishd'), 'fails without varnishd\n'],
  ] as const)('works if it looks for %s that is not there', async ([title, files, message]) => {
    const { code, stdout } = await testFiles(title.replaceAll(' ', '-'), files, 'no other step');
    expect(stdout).toContain(message);
    expect(code, stdout).toBe(0);
  });

  it.for([
    ['ignores a process', 'pidof varnishd && test -n $(pidof hitch)', 'looks for hitch, but still succeeds without'],
    ['accepts either unit', 'systemctl is-active -q varnishd hitch', 'but still succeeds without'],
    ['is inverted', '! nc -z 127.0.0.1 9000', 'fails once that exists'],
    ['finds its own grep', 'ps -ef | grep varnishd', 'succeeds with and without varnishd'],
  ] as const)('fails if it %s', async ([title, script, message]) => {
    const { code, stdout } = await testFiles(title.replaceAll(' ', '-'), trackScript(script), 'no other step');
    expect(stdout).toContain(message);
    expect(code).toBe(1);
  });

  it('is inconclusive if the lab cannot make it succeed', async () => {
    const { code, stdout } = await testFiles('unknown', trackScript('varnishadm ping'), 'no other step');
    expect(stdout).toMatch(/varnishadm does not exist.*`packages`.*untested/);
    expect(code, stdout).toBe(3);
  });

  it('gets the text that it searches for, as a health check', async () => {
    const service = renderVirtualServer().replaceAll(
      /(real_server (\S+) 80 \{)[^}]*/g,
      '$1\n    MISC_CHECK {\n      misc_path "/opt/page.sh $2"\n      misc_timeout 2\n    ',
    );
    const files = { 'a.conf': service, 'page.sh': '#!/bin/sh\ncurl -sm 1 "http://$1/" | grep -q "Our catalogue"\n' };
    const { code, stdout } = await testFiles('text', files, 'rs1 is killed');
    expect(code, stdout).toBe(0);
  });
});

const HAPROXY_CFG =
  'defaults\n  mode http\n  timeout connect 1s\n  timeout client 1m\n  timeout server 1m\nlisten web\n  bind :80\n  server a 10.40.0.21:80 check\n';

const NGINX_CONF = `user www;
events {}
http {
  upstream app { server app1.example.org:8080; server 10.40.0.22:8080; }
  server {
    listen 10.40.0.100:443 ssl;
    server_name shop.example.org;
    ssl_certificate /etc/pki/shop.crt;
    ssl_certificate_key /etc/pki/shop.key;
    access_log /var/log/shop/access.log;
    location /api/ { proxy_pass http://app; }
  }
}
`;

describe.concurrent('a proxy', TIMEOUT, () => {
  it('fails if its tracker does not notice that it hangs', async () => {
    const files = { ...renderTrackingPair('/usr/bin/killall -0 haproxy'), 'haproxy.cfg': HAPROXY_CFG };
    const { code, stdout } = await testFiles('hung', files, 'hangs');
    expect(stdout).toMatch(/haproxy on lb1 hangs[\s\S]*FAIL fault\.[\s\S]*On lb1, no track_script.*Track a request/s);
    expect(code).toBe(1);
  });

  it('fails if only the backup has a weight, which cannot move the VIP without preemption', async () => {
    const pair = renderTrackingPair('/usr/bin/pidof haproxy', '', 'nopreempt');
    const backup = pair['b.conf']?.replace('interval 1', 'interval 1\n  weight -60') ?? '';
    const files = { ...pair, 'b.conf': backup, 'haproxy.cfg': HAPROXY_CFG };
    const { code, stdout } = await testFiles('backup-weight', files, 'cannot restart');
    expect(stdout).toMatch(/haproxy on lb2 is killed[\s\S]*FAIL fault\./);
    expect(code).toBe(1);
  });

  it.for([
    ['checks', 'check inter 1s', 0],
    ['does not check', '', 1],
  ] as const)('is tested behind a backup that %s a server', async ([title, check, expected]) => {
    const render = (options: string) => `global\n${HAPROXY_CFG}  server b 10.40.0.22:80 ${options}\n`;
    const files = { ...renderTrackingPair('/usr/bin/pidof haproxy'), 'a.cfg': render('check'), 'b.cfg': render(check) };
    const { code, stdout } = await testFiles(title.replaceAll(' ', '-'), files, 'keepalived on lb1 is stopped.*rs2');
    expect(stdout).toMatch(/keepalived on lb1 is stopped.*rs2/);
    expect(code, stdout).toBe(expected);
  });

  it('works with a tracker that asks as another user, through sudo, which process has its port', async () => {
    const files = {
      ...renderTrackingPair('/etc/keepalived/check.sh', 'user nobody'),
      'check.sh': '#!/bin/sh\nsudo ss -Hltnp sport = :80 | grep -q haproxy\n',
      'haproxy.cfg': `global\n  user haproxy\n${HAPROXY_CFG}`,
    };
    const { code, stdout } = await testFiles('sudo', files, 'haproxy on lb1 is killed');
    expect(code, stdout).toBe(0);
  });

  it('gets a health check page for each port, and may stay with the server that took over', async () => {
    const renderListener = (port: number, lines: string) =>
      `listen p${port}\n  bind :${port}\n  option httpchk GET /\n  option redispatch 1\n${lines}${[21, 22].map((n) => `  server s${n} 10.40.0.${n}:${port} check inter 500ms\n`).join('')}`;
    const sticky = '  stick-table type ip size 1\n  stick on dst\n';
    const proxy = `${HAPROXY_CFG.split('listen')[0]}${renderListener(81, sticky)}${renderListener(82, '  http-check expect status 401\n')}`;
    const files = { ...renderTrackingPair('/usr/bin/pidof haproxy'), 'haproxy.cfg': proxy };
    const { code, stdout } = await testFiles('ports', files, 'on rs1 is stopped');
    expect(code, stdout).toBe(0);
  });

  it('runs an unchanged nginx.conf', async () => {
    const files = { ...renderTrackingPair('/usr/bin/pidof nginx'), 'nginx.conf': NGINX_CONF };
    const { code, stdout } = await testFiles('nginx', files, 'on rs1 is stopped|nginx on lb1 is');
    expect(stdout).toContain('connections reach rs2 and rs1');
    expect(code, stdout).toBe(0);
  });

  it('is reloaded in place after an edit', async () => {
    const { cwd, configs } = writeFiles('edit', { 'haproxy.cfg': HAPROXY_CFG });
    const args = ['up', ...configs, '--name', 'own-edit'];
    await runLabOk(args, { cwd, env });
    writeFileSync(join(cwd, 'haproxy.cfg'), `${HAPROXY_CFG}  http-response set-header X-Edited yes\n`);
    expect((await runLabOk(args, { cwd, env })).stderr).toContain('lb1: reload haproxy');
    expect((await runLabOk(['exec', 'own-edit', 'client', '--', 'curl', '-si', '192.0.2.10'])).stdout).toMatch(
      /x-edited/i,
    );
    await runLabOk(['down', 'own-edit']);
  });
});

describe.concurrent('keepalived.conf', TIMEOUT, () => {
  const obsolete = renderPair((p) => `global_defs {\n  lvs_id old\n  vrrp_garp_interval 0\n}\n${renderInstance(p)}`);

  it.for([
    ['lenient', [], 0],
    ['strict', ['--strict'], 1],
  ] as const)('with statements that have no effect, %s', async ([name, flags, expected]) => {
    const { code, stdout } = await testFiles(name, obsolete, 'no other step', flags);
    expect(stdout).toContain('lvs_id');
    expect(code, stdout).toBe(expected);
  });

  it('gets a BFD peer, and a page for its health check', async () => {
    const bfd = 'bfd_instance UPLINK {\n  neighbor_ip 10.40.0.1\n}\n';
    const service = renderVirtualServer().replaceAll(
      'TCP_CHECK {',
      'HTTP_GET {\n      url {\n        path /state\n        regex "healthy [0-9]+"\n      }',
    );
    const files = renderPair((p) => bfd + renderInstance(p, 'track_bfd {\n    UPLINK\n  }') + service);
    const { code, stdout } = await testFiles('bfd', files, 'partitioned');
    expect(stdout).toMatch(/lb1 and \S+ are partitioned/);
    expect(code, stdout).toBe(0);
  });

  it('fails if the weight of a BFD session is too small to move the VIP', async () => {
    const bfd = 'bfd_instance UPLINK {\n  neighbor_ip 10.40.0.1\n  min_rx 200\n  min_tx 200\n}\n';
    const files = renderPair((p) => bfd + renderInstance(p, 'track_bfd {\n    UPLINK weight -10\n  }'));
    const { code, stdout } = await testFiles('bfd-weight', files, 'partitioned');
    expect(stdout).toMatch(/are partitioned[\s\S]*FAIL expect\.master/);
    expect(code).toBe(1);
  });
});

describe
  .skipIf(!existsSync('/usr/bin/ansible-playbook'))
  .concurrent('examples/ansible (needs ansible-core)', TIMEOUT, () => {
    const runPlaybook = (name: string, playbook: string, ...args: readonly string[]) => {
      const cwd = join(folder, `own-${name}`);
      cpSync('examples/ansible', cwd, { recursive: true });
      const options = {
        cwd,
        env: {
          ...process.env,
          ...env,
          ANSIBLE_HOME: join(cwd, 'home'),
          ANSIBLE_REMOTE_TMP: join(cwd, 'home'),
          LC_ALL: 'C.UTF-8',
        },
      };
      const extra = JSON.stringify({ lab: `${process.execPath} ${resolve('bin/lab')}` });
      return promisify(execFile)(
        'ansible-playbook',
        ['-i', 'inventory.yaml', playbook, '-e', extra, ...args],
        options,
      ).then(() => cwd);
    };

    it('renders the templates and tests them', async () => {
      const cwd = await runPlaybook('ansible', 'test.yaml');
      expect(readFileSync(join(cwd, 'report', 'junit.xml'), 'utf8')).toContain('haproxy on lb1 hangs');
    });

    it('collects the files of a host, and imports them', async () => {
      const source = writeFiles('host-files', { 'keepalived.conf': renderVirtualServer('lb_kind NAT') }).cwd;
      const cwd = await runPlaybook(
        'collect',
        'collect.yaml',
        '-c',
        'local',
        '-l',
        'lb1,localhost',
        '-e',
        JSON.stringify({ config_folders: [source] }),
      );
      expect(readFileSync(join(cwd, 'collected', 'lab.yaml'), 'utf8')).toMatch(
        /keepalived: \.\/lb1\/.*keepalived\.conf/,
      );
    });
  });
