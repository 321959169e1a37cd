import { describe, expect, it } from 'vitest';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { buildNodeFiles } from '../../../src/cluster/provision/files.ts';
import { withContainers } from '../../../src/config/containers.ts';
import { findLabFile, readLab } from '../../../src/config/read.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';

function loadCatalogueLab(name: string) {
  const parsed = readLab(findLabFile(name));
  if (!parsed.ok) throw new Error(name);
  return parsed.value;
}

describe('custom container as a node', () => {
  const customServerLab = withContainers(loadCatalogueLab('dr-one-arm'), { rs1: 'id' });
  const files = buildNodeFiles(customServerLab, getNode(customServerLab, 'rs1'), kernels.host);

  it("gets lab interfaces alongside the engine's, and the VIP that its mode requires", () => {
    expect(files['/lab/ip.batch']).toContain('addr replace 192.168.100.2/24 dev lab0 broadcast +\n');
    expect(files['/lab/ip.batch']).toContain('addr replace 192.168.100.254/32 dev lo\n');
    expect(files['/lab/sysctl.conf']).not.toContain('disable_ipv6');
  });

  it('gets no built-in servers, while other real servers keep theirs', () => {
    expect(files['/lab/services']).toBe('');
    expect(buildNodeFiles(customServerLab, getNode(customServerLab, 'rs2'), kernels.host)['/lab/services']).toContain(
      'nginx',
    );
  });

  it('keeps its forwarding setting as a client, while built-in clients disable forwarding to drop late replies', () => {
    const customClientLab = withContainers(loadCatalogueLab('dr-one-arm'), { client: 'id' });
    const sysctls = (lab: typeof customClientLab) =>
      buildNodeFiles(lab, getNode(lab, 'client'), kernels.host)['/lab/sysctl.conf'];
    expect(sysctls(customClientLab)).not.toContain('ip_forward');
    expect(sysctls(customServerLab)).toContain('net.ipv4.ip_forward = 0\n');
  });

  it('can only replace a node that needs nothing but networking', () => {
    expect(() => withContainers(loadCatalogueLab('dr-one-arm'), { lb: 'id' })).toThrow('it is a director');
    expect(() => withContainers(loadCatalogueLab('dr-one-arm'), { rs3: 'id' })).toThrow('no node "rs3"');
    expect(() => withContainers(loadCatalogueLab('dr-host-route'), { rs1: 'id' })).toThrow();
  });

  it('rejects faults that target programs', () => {
    expect(parseFault('kill:rs1', customServerLab)).toMatchObject({ ok: true });
    expect(parseFault('pause:rs1', customServerLab)).toMatchObject({
      ok: false,
      error: expect.stringContaining('it is a custom container'),
    });
    expect(parseFault('stop:rs1/nginx', customServerLab)).toMatchObject({ ok: false });
  });
});
