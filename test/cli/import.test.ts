import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { runLab } from '../support/warm-lab.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-import-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const NO_ENGINE = { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' }, cwd: folder };
const conf = (priority: number) => `vrrp_instance V {
  interface ens1
  virtual_router_id 1
  priority ${priority}
  virtual_ipaddress { 10.0.0.100/24 }
}
virtual_server 10.0.0.100 80 { protocol TCP
  lb_kind DR
  real_server 10.0.0.2 80 { HTTP_GET { url { digest 0 } } }
}
virtual_server 10.0.0.100 81 { protocol TCP
  lb_kind DR
  real_server 10.0.0.2 81 { weight 1 }
}
`;

describe('lab import', () => {
  it.each([
    ['an Ansible playbook', '- hosts: all\n  tasks:\n    - shell: pcs status\n'],
    ['a YAML document', 'apiVersion: v1\ndata:\n  frr.conf: |\n    router bgp 65001\n'],
  ])('does not take %s among the files for a lab file', async (description, text) => {
    writeFileSync(join(folder, 'one.conf'), conf(100));
    writeFileSync(join(folder, 'site.yml'), text);
    const { stdout, stderr } = await runLab(['validate', 'one.conf', 'site.yml'], NO_ENGINE);
    expect(stdout + stderr).toContain(`file site.yml: this is ${description}`);
  });

  it('writes a valid lab and reports guesses and anything that cannot be tested', async () => {
    writeFileSync(join(folder, 'a.conf'), conf(90));
    writeFileSync(join(folder, 'b.conf'), conf(100));
    const { code, stdout } = await runLab(
      ['import', 'a.conf', 'b.conf', '--role', 'b.conf,a.conf', '--dir', 'Mine_1'],
      NO_ENGINE,
    );
    expect([code, stdout]).toEqual([0, expect.stringContaining('wrote Mine_1/lab.yaml: 2 directors, 1 service')]);
    expect(stdout).toMatch(/lab\.yaml:\d+ lb1's address on lan is unknown; using the free address 10\.0\.0\.254/);
    expect(stdout).toMatch(/^ {2}tcp 10\.0\.0\.100:80: b\.conf:7: .*digest/m);
    const yaml = readFileSync(join(folder, 'Mine_1/lab.yaml'), 'utf8');
    expect(yaml).toMatch(/^lab: mine-1$/m);
    expect(yaml.match(/keepalived: .*/g)).toEqual(['keepalived: ../b.conf', 'keepalived: ../a.conf']);
    expect(yaml).toMatch(/# guess \(address\): lb1's address on lan/);
    expect(readdirSync(join(folder, 'Mine_1'))).toEqual(['lab.yaml']);
    expect((await runLab(['validate', 'Mine_1/lab.yaml'], NO_ENGINE)).code).toBe(0);
  });

  it('does not overwrite an existing lab', async () => {
    const { code, stderr } = await runLab(['import', 'a.conf', '--dir', 'Mine_1'], NO_ENGINE);
    expect([code, stderr]).toEqual([2, expect.stringContaining('Mine_1/lab.yaml already exists')]);
  });

  it('writes nothing outside its folder, despite path traversal and symlinks', async () => {
    const untrustedDir = join(folder, 'untrusted');
    mkdirSync(untrustedDir);
    writeFileSync(join(folder, 'victim'), 'mine');
    writeFileSync(join(untrustedDir, 'victim'), 'theirs');
    const traversal = '/..'.repeat(20);
    const script = (path: string) => `vrrp_script c { script "${path}" }\n`;
    writeFileSync(join(untrustedDir, 'up.conf'), `${script(`${traversal}${folder}/victim`)}${conf(100)}`);
    expect((await runLab(['import', 'untrusted/up.conf', '--dir', 'inside'], NO_ENGINE)).code).toBe(0);
    expect(readdirSync(join(folder, 'inside'))).toEqual(['lab.yaml']);
    symlinkSync(join(folder, 'victim'), join(untrustedDir, 'lab.yaml'));
    expect((await runLab(['import', 'untrusted/up.conf', '--dir', 'untrusted'], NO_ENGINE)).code).toBe(2);
    expect(readFileSync(join(folder, 'victim'), 'utf8')).toBe('mine');
    expect(existsSync(join(folder, 'keepalived.conf'))).toBe(false);
  });

  it('reports configuration errors with their locations and writes nothing', async () => {
    writeFileSync(join(folder, 'bad.conf'), 'vrrp_instance V {\n  interface lo\n  virtual_router_id 1\n}\n');
    const { code, stderr } = await runLab(['import', 'bad.conf', '--dir', 'bad'], NO_ENGINE);
    expect([code, stderr]).toEqual([
      2,
      expect.stringMatching(/bad\.conf:2:1 instance "V" was not imported: no advert can leave/),
    ]);
    expect(existsSync(join(folder, 'bad'))).toBe(false);
  });

  it('reports a missing file', async () => {
    const missingFile = await runLab(['import', 'gone.conf', '--dir', 'gone'], NO_ENGINE);
    expect([missingFile.code, missingFile.stderr]).toEqual([2, expect.stringContaining('gone.conf: does not exist\n')]);
  });
});

describe('lab validate', () => {
  it('does not call a file valid that its program has not loaded', async () => {
    const cwd = mkdtempSync(join(folder, 'syntax-'));
    writeFileSync(join(cwd, 'haproxy.cfg'), 'frontend old *:81\nlisten web\n  bind :80\n  server a 10.0.0.2:80\n');
    const { stdout } = await runLab(['validate', 'haproxy.cfg'], { ...NO_ENGINE, cwd });
    expect(stdout).toMatch(/^haproxy.cfg: no errors found .*\nsyntax not checked/);
  });

  it('takes configuration files in place of a lab, and writes nothing next to them', async () => {
    const cwd = mkdtempSync(join(folder, 'files-'));
    for (const priority of [100, 90]) writeFileSync(join(cwd, `${priority}.conf`), conf(priority));
    const { code, stderr } = await runLab(['validate', '100.conf', '90.conf'], { ...NO_ENGINE, cwd });
    const roles = '100.conf: keepalived on lb1\n90.conf: keepalived on lb2\n';
    expect([code, stderr, readdirSync(cwd)]).toEqual([0, roles, ['100.conf', '90.conf']]);
  });

  it('reports an error in such a file at its line', async () => {
    writeFileSync(join(folder, 'open.conf'), 'vrrp_instance V {\n');
    const { code, stderr } = await runLab(['validate', 'open.conf'], NO_ENGINE);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/^lab: open\.conf:1:1 /)]);
  });
});
