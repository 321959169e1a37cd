import type { UserFile } from '../../../core/model/node.ts';
import { type ConfigBlock, renderConfigBlocks } from '../../keepalived/config-blocks.ts';
import type { ConfigWarnings } from '../driver.ts';

/** The settings that depend on a machine's memory, CPUs and NICs, by path. A block includes its contents. */
const HARDWARE_SETTINGS: Readonly<Record<string, string>> = {
  'global_defs daemon': "the lab's process supervision",
  'global_defs log_async_mode': 'logging without a thread of its own',
  'global_defs pdump': "the lab's packet captures",
  'global_defs kni': 'KNI only where the lab needs it',
  netif_defs: "the lab's ports, queues and packet pool",
  worker_defs: "the lab's workers",
  'timer_defs schedule_interval': 'an interval for workers that sleep',
  'ctrl_defs lcore_msg sync_msg_timeout_us': 'a timeout for workers that share their CPUs',
  'ipvs_defs conn conn_pool_size': 'a smaller pool',
  'ipvs_defs conn conn_pool_cache': 'a smaller cache',
  'ipset_defs ipset_hash_pool_size': 'the default pool',
  'sa_pool pool_hash_size': 'one port pool for each LIP',
  'sa_pool flow_enable': 'no flow rules, which virtual NICs lack',
};
/** The settings whose defaults the lab keeps. */
const HARMLESS_DEFAULTS = /daemon|log_async_mode|pdump|conn_pool_cache|ipset_hash_pool_size/;
/** Without flow rules, several workers need this setting. It is added if the lab has it, and never removed. */
const REDIRECT = 'ipvs_defs conn redirect';

const CONFIG_WARNING = /^dpvs: [A-Z\d_]+: (not supported keyword .*|invalid .*)/;
/** set_log_level in DPVS's global_conf.c compares prefixes. */
const LEVELS_ABOVE_WARNING = /^(EMERG|ALERT|CRIT|ERR)/;

/** A line of dpvs.conf. `path` names the enclosing blocks and then its keyword, separated by spaces. */
interface ConfLine {
  readonly text: string;
  readonly path: string;
  readonly value: string;
}

/** Removes comments. Besides `#` and `!`, dpvs.conf has inline ones in angle brackets, such as `<init>`. */
function tokenize(line: string): readonly string[] {
  return (
    line
      .replace(/[#!].*/, '')
      .replaceAll(/<[^>]*>/g, ' ')
      .match(/[{}]|[^\s{}]+/g) ?? []
  );
}

function parseConf({ base64 }: UserFile): readonly ConfLine[] {
  const blocks: string[] = [];
  let keyword = '';
  return Buffer.from(base64, 'base64')
    .toString()
    .trimEnd()
    .split('\n')
    .map((text) => {
      const tokens = tokenize(text);
      const [first, ...values] = tokens.filter((token) => !'{}'.includes(token));
      // An opening brace may be on the line after its keyword.
      keyword = first ?? keyword;
      const path = [...blocks, ...(first !== undefined || tokens.includes('{') ? [keyword] : [])].join(' ');
      if (tokens.includes('{')) blocks.push(keyword);
      if (tokens.includes('}')) blocks.pop();
      return { text, path, value: values.join(' ') };
    });
}

/** Returns the last value of a setting, which is empty for a switch, or undefined if the file lacks the setting. */
export function findSetting(conf: UserFile, path: string): string | undefined {
  return parseConf(conf).findLast((line) => line.path === path)?.value;
}

/** Returns how many ports the file defines, not counting bonds. */
export function countDevices(conf: UserFile): number {
  return parseConf(conf).filter(({ path, value }) => path === 'netif_defs device' && value !== '').length;
}

function findHardwareSetting(path: string): string | undefined {
  return Object.keys(HARDWARE_SETTINGS).find((setting) => `${path} `.startsWith(`${setting} `));
}

function selectHardwareSettings(items: ConfigBlock[1], parents: readonly string[] = []): ConfigBlock[1] {
  return items.flatMap((item): ConfigBlock[1] => {
    const path = [...parents, tokenize(typeof item === 'string' ? item : item[0])[0] ?? ''];
    if (findHardwareSetting(path.join(' ')) || path.join(' ') === REDIRECT) return [item];
    const body = typeof item === 'string' ? [] : selectHardwareSettings(item[1], path);
    return body.length > 0 ? [[item[0], body]] : [];
  });
}

/** Returns the user's file with its hardware settings commented out, followed by those of the generated file. */
export function applyHardwareSettings(conf: UserFile, generated: readonly ConfigBlock[]): string {
  const lines = parseConf(conf).map(({ text, path }) => (findHardwareSetting(path) ? `! overridden: ${text}` : text));
  return `${lines.join('\n')}\n\n! The lab's hardware\n${renderConfigBlocks(selectHardwareSettings(generated))}`;
}

/** Describes each override as `FILE:LINE SETTING, by REPLACEMENT`. One last entry names those of DPVS's defaults. */
export function describeOverrides(conf: UserFile): readonly string[] {
  const lines = parseConf(conf);
  const settings = Object.entries(HARDWARE_SETTINGS).map(([path, replacement]) => ({
    path,
    replacement,
    keyword: path.split(' ').at(-1),
    line: lines.findIndex((line) => line.path === path) + 1,
  }));
  const defaults = settings.filter(({ line, path }) => line === 0 && !HARMLESS_DEFAULTS.test(path));
  return [
    ...settings
      .filter(({ line }) => line > 0)
      .sort((a, b) => a.line - b.line)
      .map(({ line, keyword, replacement }) => `${conf.path}:${line} ${keyword}, by ${replacement}`),
    ...(defaults.length > 0
      ? [`${conf.path}: the defaults of ${defaults.map(({ keyword }) => keyword).join(', ')}, by the lab's values`]
      : []),
  ];
}

/** DPVS skips an unknown keyword and replaces an invalid value with its default. It only logs that, as a warning. */
export function findConfigWarnings(conf: UserFile, log: readonly string[]): ConfigWarnings {
  const warnings = log.flatMap((line) => CONFIG_WARNING.exec(line)?.[1] ?? []);
  const level = findSetting(conf, 'global_defs log_level') ?? '';
  const hidingSettings = [
    ...(LEVELS_ABOVE_WARNING.test(level) ? [`log_level ${level}`] : []),
    ...(findSetting(conf, 'global_defs log_file') === undefined ? [] : ['log_file']),
  ];
  return { warnings: [...new Set(warnings)], hidingSettings };
}
