import type { OptionalKernelFeature } from '../../core/model/keywords.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import type { Image } from '../images/images.ts';
import type { KernelProbeTarget } from './kernel.ts';

/** How messages name each kernel feature. The script `try-FEATURE` probes for it. */
const FEATURE_DESCRIPTIONS: Readonly<Record<OptionalKernelFeature, string>> = {
  netfilter: 'iptables and nftables',
  sctp: 'SCTP',
  processes: 'process events',
  dummy: 'dummy devices',
  twos: 'the twos scheduler',
  namespaces: 'network namespaces',
};

/** Combines an optional driver and a node's required features into one probe target. */
export function buildKernelProbeTarget(
  driver: KernelProbeTarget | undefined,
  needs: readonly OptionalKernelFeature[],
  image: () => Image,
): KernelProbeTarget {
  const features = [...new Set(needs)].sort();
  if (driver && features.length === 0) return driver;
  const description = features.map((need) => FEATURE_DESCRIPTIONS[need]).join(', ');
  const base = driver?.capabilityProbe;
  return {
    name: [...(driver ? [driver.name] : []), ...features].join('+'),
    capabilityProbe: {
      modules: base?.modules ?? [],
      scripts: [...(base?.scripts ?? []), ...features.map((need) => scriptCommand(`try-${need}`)[0])],
      successMessage: `${base ? `${base.successMessage}; ` : ''}supports ${description}`,
      requirementHint: `${base ? `${base.requirementHint}; ` : ''}a kernel with ${description} is required`,
    },
    needs: driver?.needs ?? { memoryMb: 0, devices: [] },
    image: driver ? (builds) => driver.image(builds) : image,
  };
}
