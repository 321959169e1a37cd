import type { OptionalKernelFeature } from '../../core/model/keywords.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { Image } from '../images/images.ts';
import type { KernelProbeTarget } from './kernel.ts';

/** The description and probe script of each kernel feature. */
const FEATURE_PROBES: Readonly<
  Record<OptionalKernelFeature, { readonly description: string; readonly script: string }>
> = {
  netfilter: { description: 'iptables and nftables', script: scriptCommand('try-netfilter')[0] },
  sctp: { description: 'SCTP', script: scriptCommand('try-sctp')[0] },
  processes: { description: 'process events', script: scriptCommand('try-processes')[0] },
  dummy: { description: 'dummy devices', script: scriptCommand('try-dummy')[0] },
  twos: { description: 'the twos scheduler', script: scriptCommand('try-twos')[0] },
  namespaces: { description: 'network namespaces', script: scriptCommand('try-namespaces')[0] },
};

/** Combines an optional driver and a node's required features into one probe target. */
export function buildKernelProbeTarget(
  driver: KernelProbeTarget | undefined,
  needs: readonly OptionalKernelFeature[],
  image: () => Image,
): KernelProbeTarget {
  const features = [...new Set(needs)].sort();
  if (driver && features.length === 0) return driver;
  const description = features.map((need) => FEATURE_PROBES[need].description).join(', ');
  return {
    name: [...(driver ? [driver.name] : []), ...features].join('+'),
    capabilityProbe: {
      modules: driver?.capabilityProbe.modules ?? [],
      scripts: [...(driver?.capabilityProbe.scripts ?? []), ...features.map((need) => FEATURE_PROBES[need].script)],
      successMessage: [...(driver ? [driver.capabilityProbe.successMessage] : []), `supports ${description}`].join(
        '; ',
      ),
      requirementHint: [
        ...(driver ? [driver.capabilityProbe.requirementHint] : []),
        `a kernel with ${description} is required`,
      ].join('; '),
    },
    needs: driver?.needs ?? { memoryMb: 0, devices: [] },
    image: driver ? (builds) => driver.image(builds) : image,
  };
}
