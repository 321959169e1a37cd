import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { renderFabricTemplate, validateFabricTemplate } from '../../../config/fabric-template.ts';
import { readLab } from '../../../config/read.ts';
import {
  DEFAULT_TEMPLATE,
  formatSchemaComment,
  type LabTemplate,
  renderBlankTemplate,
  renderProxyTemplate,
  renderTemplate,
  TEMPLATE_ARMS,
  TEMPLATE_FAMILIES,
  TEMPLATE_HA,
  TEMPLATE_MODES,
  TEMPLATE_PROTOCOLS,
  validateTemplate,
} from '../../../config/template.ts';
import { formatDiagnostic } from '../../../core/errors/diagnostic.ts';
import { commandError } from '../../../core/errors/failure.ts';
import { DRIVERS } from '../../../core/model/keywords.ts';
import { formatColumns } from '../../../core/text/format.ts';
import { createFileExistsFailure, DEFAULT_MODES, ensureFolder, PRIVATE_MODES } from '../../../core/util/safe-files.ts';
import { statEntry } from '../../../core/util/safe-read.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { print } from '../../../report/terminal/print.ts';
import { INVENTORY_COPY, importInventory, linkVariableFolders } from '../../ansible/import-inventory.ts';
import { validateLabName } from '../../library/load-lab.ts';
import { defineCommand, flag, positional } from '../define-command.ts';

export const initCommand = defineCommand({
  arguments: { name: positional('<name>', 'Name of the new lab') },
  flags: {
    blank: flag('--blank', 'Create Debian machines with only their addresses, to type a tutorial into'),
    inventory: flag(
      '--inventory <path>',
      'With --blank: take the hosts, groups and addresses from an Ansible inventory',
      'file',
    ),
    proxy: flag('--proxy', 'Create a pair of HAProxy servers with VRRP instead of LVS directors'),
    mode: flag('--mode <mode>', 'Forwarding mode').choices(TEMPLATE_MODES).withDefault(DEFAULT_TEMPLATE.mode),
    arm: flag('--arm <arm>', 'Topology: one-arm (a single segment) or two-arm (director between two segments)')
      .choices(TEMPLATE_ARMS)
      .withDefault(DEFAULT_TEMPLATE.arm),
    family: flag('--family <family>', 'IP version').choices(TEMPLATE_FAMILIES).withDefault(DEFAULT_TEMPLATE.family),
    protocol: flag('--protocol <protocol>', 'Transport protocol of the services')
      .choices(TEMPLATE_PROTOCOLS)
      .withDefault(DEFAULT_TEMPLATE.protocol),
    ha: flag(
      '--ha <ha>',
      'High availability: a single director, a VRRP pair, or directors that announce the VIP by OSPF or BGP',
    )
      .choices(TEMPLATE_HA)
      .withDefault(DEFAULT_TEMPLATE.ha),
    fabric: flag(
      '--fabric <size>',
      'Put the directors behind a leaf-spine fabric, such as 2x4 for two spines and four leaves',
    ),
    health: flag('--no-health', 'Omit the health check of the TCP service, with VRRP or a fabric'),
    driver: flag('--driver <driver>', 'Load balancer (default: kernel LVS)').choices(DRIVERS),
    dir: flag('--dir <dir>', 'Output folder (default: labs/NAME)', 'folder'),
  },
  examples: [
    'lab init mine',
    'lab init mine --blank',
    'lab init mine --blank --inventory hosts.ini',
    'lab init mine --proxy',
    'lab init mine --ha bgp --fabric 2x4',
    'lab init mine --mode nat --arm two --ha ospf --driver dpvs',
    'lab init mine --mode tun --family 6 --protocol both',
  ],
  async run({ name }, { dir, blank, inventory, ...options }) {
    if (inventory !== undefined) {
      if (!blank || !isDeepStrictEqual(options, DEFAULT_TEMPLATE))
        throw commandError('incompatible options: --inventory needs --blank, and can only be combined with --dir');
      await runInit(name, dir, importInventory(name, inventory));
      return linkVariableFolders(inventory, dir ?? join('labs', name));
    }
    if (blank) return runInit(name, dir, renderBlankFiles(name, options));
    const { proxy, ...choices } = options;
    return runInit(name, dir, proxy ? renderProxyFiles(name, choices) : renderLvsFiles({ ...choices, name }));
  },
});

type LabFiles = { readonly 'lab.yaml': string } & Readonly<Record<string, string>>;

/** @throws Failure if the combination of options is unsupported. */
function renderLvsFiles({ fabric, ...template }: LabTemplate & { readonly fabric?: string }): LabFiles {
  const reason = fabric === undefined ? validateTemplate(template) : validateFabricTemplate(template, fabric);
  if (reason !== undefined) throw commandError(`incompatible options: ${reason}`);
  return { 'lab.yaml': fabric === undefined ? renderTemplate(template) : renderFabricTemplate(template, fabric) };
}

/** @throws Failure if an option of the LVS templates is set. */
function renderProxyFiles(name: string, choices: Omit<LabTemplate, 'name'>): LabFiles {
  if (!isDeepStrictEqual(choices, DEFAULT_TEMPLATE))
    throw commandError(`incompatible options: --proxy can only be combined with --dir`);
  return renderProxyTemplate(name);
}

/** @throws Failure if an option would configure a node. */
function renderBlankFiles(name: string, choices: Omit<LabTemplate, 'name'>): LabFiles {
  const { arm, ha, driver } = choices;
  if (!isDeepStrictEqual({ ...choices, driver }, { ...DEFAULT_TEMPLATE, arm, ha, driver }))
    throw commandError('incompatible options: --blank can only be combined with --arm, --ha, --driver and --dir');
  return { 'lab.yaml': renderBlankTemplate({ ...choices, name }) };
}

/** `lab init`: writes the files of a ready-to-run lab, unless one of them exists. */
async function runInit(name: string, dir: string | undefined, files: LabFiles): Promise<void> {
  validateLabName(name);
  const folder = dir ?? join('labs', name);
  const file = join(folder, 'lab.yaml');
  const paths = Object.keys(files).map((fileName) => join(folder, fileName));
  const existing = paths.find((path) => statEntry(path));
  if (existing !== undefined) throw createFileExistsFailure(existing);
  ensureFolder(folder);
  for (const [fileName, text] of Object.entries(files))
    writeFileSync(join(folder, fileName), fileName === 'lab.yaml' ? formatSchemaComment(folder) + text : text, {
      mode: (fileName === INVENTORY_COPY ? PRIVATE_MODES : DEFAULT_MODES).file,
    });
  const created = readLab(file);
  if (!created.ok) throw new Error(`the new lab is invalid: ${created.error.map(formatDiagnostic).join('\n')}`);
  const labArgument = dir === undefined ? name : quoteArgument(file);
  const blankNode = created.value.nodes.find(({ isBlank }) => isBlank);
  const hints = formatColumns([
    [`  lab up ${labArgument}`, 'start the lab'],
    ...(blankNode ? [[`  lab shell ${name} ${blankNode.name}`, 'type commands']] : []),
    [`  lab test ${labArgument}`, 'test the lab'],
  ]);
  print(`wrote ${paths.join(' and ')}\n${hints}`);
}
