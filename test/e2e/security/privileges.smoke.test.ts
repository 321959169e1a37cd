import { expect, it } from 'vitest';
import { scriptCommand } from '../../../src/core/util/shell.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { docker, dockerExec } from '../../support/docker.ts';
import { definePrivilegeTests, SUITE } from '../../support/privilege-tests.ts';

// Labs that need further images are in privileges.test.ts.
definePrivilegeTests(['fnat-ospf', 'tun-docker', SUITE]);

it('a node starts with the Linux default IPv4 sysctls regardless of host settings', async () => {
  const name = 'lvslab-test-own-network';
  const hardened = ['all.arp_ignore', 'default.rp_filter'].map((sysctl) => `net.ipv4.conf.${sysctl}`);
  const node = await docker.createContainer({
    name,
    Image: getImageTag(NODE_IMAGE),
    Cmd: [...scriptCommand('private-network'), 'sleep', 'infinity'],
    HostConfig: {
      NetworkMode: 'none',
      Init: true,
      CapAdd: ['NET_ADMIN'],
      SecurityOpt: ['apparmor=unconfined'],
      ReadonlyPaths: [],
      Sysctls: Object.fromEntries(hardened.map((sysctl) => [sysctl, '1'])),
    },
  });
  try {
    await node.start();
    // Wait for the script's final command, which runs as a child of PID 1.
    await expect.poll(async () => (await dockerExec(name, ['pgrep', 'sleep'])).code).toBe(0);
    expect((await dockerExec(name, ['sysctl', '-n', ...hardened])).stdout).toBe('0\n0\n');
  } finally {
    await node.remove({ force: true });
  }
});
