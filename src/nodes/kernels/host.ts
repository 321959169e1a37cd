import { scriptCommand } from '../../core/util/shell.ts';
import type { Kernel } from './kernel.ts';

/** The host kernel, shared by all containers. Usable if it has or can load the required modules. */
export const hostKernel: Kernel = {
  name: 'host',
  isGuest: false,
  missingFeatures: ['global-sysctls'],
  supportsPassthrough: false,
  needs: { capabilities: ['NET_ADMIN', 'NET_RAW'], devices: [], tmpfs: {}, writableNetSysctls: true, memoryMb: 512 },
  estimatedMemoryMb: 20,
  programs: [],
  version: async (hostVersion) => hostVersion,
  capabilities: (programs) => programs,
  // A container may not load modules, but the kernel loads them itself on first use.
  buildModuleCommands: (modules) => modules.flatMap((m) => m.autoloadCommands ?? []),
  files: () => ({}),
  buildInterfaces: (node) => ({ ip: [], tc: [], offload: node.interfaces.map((i) => i.name) }),
  buildProbeCommand: (capabilityProbe) => scriptCommand('try-host', ...capabilityProbe.scripts),
};
