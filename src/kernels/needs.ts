import type { Image } from '../engine/images.ts';
import type { OptionalKernelFeature } from '../model/words.ts';
import { script } from '../shell.ts';
import type { KernelProbeTarget } from './kernel.ts';

/** The description and probe script of each kernel feature. */
const USED: Readonly<Record<OptionalKernelFeature, { readonly words: string; readonly script: string }>> = {
  netfilter: { words: 'iptables and nftables', script: script('try-netfilter')[0] },
  sctp: { words: 'SCTP', script: script('try-sctp')[0] },
  processes: { words: 'process events', script: script('try-processes')[0] },
};

/** Combines an optional driver and a node's required features into one probe target. */
export function needed(
  driver: KernelProbeTarget | undefined,
  needs: readonly OptionalKernelFeature[],
  image: () => Image,
): KernelProbeTarget {
  const all = [...new Set(needs)].sort();
  if (driver && all.length === 0) return driver;
  const words = all.map((need) => USED[need].words).join(', ');
  return {
    name: [...(driver ? [driver.name] : []), ...all].join('+'),
    trial: {
      modules: driver?.trial.modules ?? [],
      scripts: [...(driver?.trial.scripts ?? []), ...all.map((need) => USED[need].script)],
      works: [...(driver ? [driver.trial.works] : []), `supports ${words}`].join('; '),
      wanted: [...(driver ? [driver.trial.wanted] : []), `a kernel with ${words} is required`].join('; '),
    },
    needs: driver?.needs ?? { memoryMb: 0, devices: [] },
    image: driver ? (builds) => driver.image(builds) : image,
  };
}
