import { commonFlags, defineCommand, requiredArgument } from '../define-command.ts';
import { SETTING_NAMES } from '../user-settings.ts';

const SETTING = requiredArgument('<setting>', `One of ${SETTING_NAMES.join(', ')}`);

export const configListCommand = defineCommand({
  name: 'list',
  summary: 'List settings with their values and sources',
  arguments: {},
  flags: { json: commonFlags.json() },
  notes: ['Flags override environment variables, which override the config file.'],
  examples: ['lab config list'],
  run: async (_, options) => (await import('./config.ts')).runConfigList(options),
});

export const configGetCommand = defineCommand({
  name: 'get',
  summary: 'Print a setting (exit code 1 if it is not set)',
  arguments: { setting: SETTING },
  flags: {},
  examples: ['lab config get registry'],
  run: async ({ setting }) => (await import('./config.ts')).runConfigGet(setting),
});

export const configSetCommand = defineCommand({
  name: 'set',
  summary: 'Save a setting in $XDG_CONFIG_HOME/lvslab/config.json',
  arguments: { setting: SETTING, value: requiredArgument('<value>', 'New value') },
  flags: {},
  examples: ['lab config set registry registry.example.org/team', 'lab config set qemu 6.1'],
  run: async ({ setting, value }) => (await import('./config.ts')).runConfigSet(setting, value),
});

export const configUnsetCommand = defineCommand({
  name: 'unset',
  summary: 'Remove a setting from the config file',
  arguments: { setting: SETTING },
  flags: {},
  examples: ['lab config unset registry'],
  run: async ({ setting }) => (await import('./config.ts')).runConfigUnset(setting),
});
