import type { PacketWalkthrough } from '../../../cluster/paths/packet-path.ts';
import { commandError } from '../../../core/errors/failure.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { listServices } from '../../../core/model/lookup.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import {
  buildServiceWalkthroughs,
  buildSnatWalkthrough,
  renderWalkthrough,
} from '../../../report/graph/walkthrough.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { commonArguments, commonFlags, defineCommand, positional } from '../define-command.ts';
import { getCurrentLab } from '../select.ts';
import { findLabDefinition } from './graph.ts';

/** `lab explain`: describes the packet paths of a lab file, or of a running lab if no file has that name. */
export const explainCommand = defineCommand({
  arguments: {
    lab: commonArguments.lab,
    service: positional('[service]', 'Service or SNAT rule (default: all)', 'service'),
  },
  flags: {
    ...commonFlags.driver(),
    json: commonFlags.json(),
    allowOutside: commonFlags.allowOutside(),
  },
  examples: ['lab explain dr-two-arm', 'lab explain hybrid web', 'lab explain tun-one-arm --json'],
  async run({ lab = getCurrentLab(), service }, options) {
    const walkthroughs = selectWalkthroughs(await findLabDefinition(lab, options), service);
    if (options.json) printJson(walkthroughs);
    else print(walkthroughs.map(renderWalkthrough).join('\n'));
  },
});

function selectWalkthroughs(lab: Lab, serviceName: string | undefined): readonly PacketWalkthrough[] {
  const filterByName = <T extends { readonly name: string }>(all: readonly T[]) =>
    all.filter((item) => serviceName === undefined || item.name === serviceName);
  const services = filterByName(listServices(lab));
  const rules = filterByName(lab.snat);
  if (services.length + rules.length === 0) {
    if (serviceName === undefined)
      throw commandError(`lab "${lab.name}" has no service and no SNAT rule`, 'run `lab graph` to see its topology');
    const names = [...listServices(lab), ...lab.snat].map((item) => item.name);
    throw commandError(
      `lab "${lab.name}" has no service or SNAT rule "${serviceName}"${didYouMean(serviceName, names)}`,
      `available: ${names.join(', ') || 'none'}`,
    );
  }
  return [
    ...services.flatMap((s) => buildServiceWalkthroughs(lab, s)),
    ...rules.map((rule) => buildSnatWalkthrough(lab, rule)),
  ];
}
