import { SETTING_NAMES } from '../config.ts';
import { common, one, verb } from './verb.ts';

const SETTING = one('<setting>', `One of ${SETTING_NAMES.join(', ')}`);

export const list = verb({
  name: 'list',
  summary: 'List settings with their values and sources',
  arguments: {},
  flags: { json: common.json() },
  notes: ['Flags override environment variables, which override the config file.'],
  examples: ['lab config list'],
  run: async (_, options) => (await import('./config.ts')).list(options),
});

export const get = verb({
  name: 'get',
  summary: 'Print a setting (exit code 1 if it is not set)',
  arguments: { setting: SETTING },
  flags: {},
  examples: ['lab config get registry'],
  run: async ({ setting }) => (await import('./config.ts')).get(setting),
});

export const set = verb({
  name: 'set',
  summary: 'Save a setting in $XDG_CONFIG_HOME/lvslab/config.json',
  arguments: { setting: SETTING, value: one('<value>', 'New value') },
  flags: {},
  examples: ['lab config set registry registry.example.org/team', 'lab config set qemu 6.1'],
  run: async ({ setting, value }) => (await import('./config.ts')).set(setting, value),
});

export const unset = verb({
  name: 'unset',
  summary: 'Remove a setting from the config file',
  arguments: { setting: SETTING },
  flags: {},
  examples: ['lab config unset registry'],
  run: async ({ setting }) => (await import('./config.ts')).unset(setting),
});
