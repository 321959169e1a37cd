import { TEMPLATE_ARMS, TEMPLATE_FAMILIES, TEMPLATE_HA, TEMPLATE_MODES, TEMPLATE_PROTOCOLS } from '../lab/template.ts';
import { STANDARD_MODE } from '../model/words.ts';
import { choice, one, text, verb } from './verb.ts';

export const init = verb({
  name: 'init',
  summary: 'Create a lab from a template',
  arguments: { name: one('<name>', 'Name of the new lab') },
  flags: {
    mode: choice('--mode <mode>', 'Forwarding mode', TEMPLATE_MODES).standard(STANDARD_MODE),
    arm: choice(
      '--arm <arm>',
      'Topology: one-arm (a single segment) or two-arm (director between two segments)',
      TEMPLATE_ARMS,
    ).standard('two'),
    family: choice('--family <family>', 'IP version', TEMPLATE_FAMILIES).standard('4'),
    protocol: choice('--protocol <protocol>', 'Transport protocol of the services', TEMPLATE_PROTOCOLS).standard('tcp'),
    ha: choice('--ha <ha>', 'High availability: a single director, or two that share the VIP', TEMPLATE_HA).standard(
      'none',
    ),
    dir: text('--dir <dir>', 'Output folder (default: labs/NAME)', 'folder'),
  },
  examples: [
    'lab init mine',
    'lab init mine --mode dr --arm one --ha vrrp',
    'lab init mine --mode tun --family 6 --protocol both',
  ],
  run: async ({ name }, options) => (await import('./init.ts')).init(name, options),
});
