import {
  TEMPLATE_ARMS,
  TEMPLATE_FAMILIES,
  TEMPLATE_HA,
  TEMPLATE_MODES,
  TEMPLATE_PROTOCOLS,
} from '../../../config/template.ts';
import { DEFAULT_MODE, DRIVERS } from '../../../core/model/keywords.ts';
import { choiceFlag, defineCommand, requiredArgument, stringFlag } from '../define-command.ts';

export const initCommand = defineCommand({
  name: 'init',
  summary: 'Create a lab from a template',
  arguments: { name: requiredArgument('<name>', 'Name of the new lab') },
  flags: {
    mode: choiceFlag('--mode <mode>', 'Forwarding mode', TEMPLATE_MODES).withDefault(DEFAULT_MODE),
    arm: choiceFlag(
      '--arm <arm>',
      'Topology: one-arm (a single segment) or two-arm (director between two segments)',
      TEMPLATE_ARMS,
    ).withDefault('two'),
    family: choiceFlag('--family <family>', 'IP version', TEMPLATE_FAMILIES).withDefault('4'),
    protocol: choiceFlag('--protocol <protocol>', 'Transport protocol of the services', TEMPLATE_PROTOCOLS).withDefault(
      'tcp',
    ),
    ha: choiceFlag(
      '--ha <ha>',
      'High availability: a single director, a VRRP pair, or directors that announce the VIP by OSPF',
      TEMPLATE_HA,
    ).withDefault('none'),
    driver: choiceFlag('--driver <driver>', 'Load balancer (default: kernel LVS)', DRIVERS),
    dir: stringFlag('--dir <dir>', 'Output folder (default: labs/NAME)', 'folder'),
  },
  examples: [
    'lab init mine',
    'lab init mine --mode dr --arm one --ha vrrp',
    'lab init mine --mode nat --ha ospf --driver dpvs',
    'lab init mine --mode tun --family 6 --protocol both',
  ],
  run: async ({ name }, options) => (await import('./init.ts')).runInit(name, options),
});
