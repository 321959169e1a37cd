import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { Failure } from '../../core/errors/failure.ts';
import { ensureFolder } from '../../core/util/safe-files.ts';

/**
 * Persistent user settings. Each provides the default for an environment variable. `path` says when its value is
 * treated as a file path.
 */
export const SETTINGS = {
  registry: {
    env: 'LAB_REGISTRY',
    description: 'registry to pull missing images from: HOST[:PORT][/FOLDER]',
    path: 'never',
  },
  pushed: { env: 'LAB_PUSHED', description: 'file that records the digests of pushed images', path: 'always' },
  dpvs: {
    env: 'LAB_DPVS',
    description: 'custom DPVS build: its bin folder, or a container image',
    path: 'if-path-like',
  },
  keepalived: { env: 'LAB_KEEPALIVED', description: 'custom keepalived build', path: 'always' },
  qemu: {
    env: 'LAB_QEMU',
    description: 'kernel for QEMU nodes: 5.10, 6.1, 6.12, or a folder with a custom kernel',
    path: 'if-path-like',
  },
  frr: { env: 'LAB_FRR', description: 'folder with a custom FRR build', path: 'always' },
} as const;

export type SettingName = keyof typeof SETTINGS;
export const SETTING_NAMES = Object.keys(SETTINGS) as SettingName[];

export type Settings = Readonly<Partial<Record<SettingName, string>>>;

/** Returns the path of the settings file, under $XDG_CONFIG_HOME or ~/.config. */
export function getSettingsPath(): string {
  const configHome = process.env['XDG_CONFIG_HOME'];
  // The XDG specification says to ignore relative paths.
  return join(configHome?.startsWith('/') ? configHome : join(homedir(), '.config'), 'lvslab', 'config.json');
}

/**
 * Reads the settings file, if it exists.
 * @throws Failure if it is malformed or contains an unknown setting.
 */
export function readSettings(): Settings {
  const file = getSettingsPath();
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return {};
    throw new Failure('config-file', { file, reason: (error as Error).message });
  }
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new Failure('config-file', { file, reason: (error as Error).message });
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Failure('config-file', { file, reason: 'expected a JSON object' });
  for (const [name, setting] of Object.entries(value)) {
    if (!(SETTING_NAMES as string[]).includes(name))
      throw new Failure('config-file', { file, reason: `unknown setting "${name}"` });
    if (typeof setting !== 'string') throw new Failure('config-file', { file, reason: `${name} must be a string` });
  }
  return value as Settings;
}

/** Writes the settings file atomically, or removes it if there are no settings. */
export function writeSettings(settings: Settings): void {
  const file = getSettingsPath();
  try {
    if (Object.keys(settings).length === 0) {
      rmSync(file, { force: true });
      return;
    }
    ensureFolder(dirname(file));
    const tempFile = `${file}.${process.pid}`;
    writeFileSync(tempFile, `${JSON.stringify(settings, null, 2)}\n`, { mode: 0o600 });
    renameSync(tempFile, file);
  } catch (error) {
    throw new Failure('config-file', { file, reason: (error as Error).message });
  }
}

/** The settings that were taken from the file because their variable was unset. */
let applied: Settings = {};

/**
 * Copies the saved settings into unset environment variables. Flags override the environment, which overrides the file.
 * An empty variable counts as set.
 */
export function applyUserSettings(): void {
  const settings = readSettings();
  applied = {};
  for (const name of SETTING_NAMES) {
    const value = settings[name];
    const { env } = SETTINGS[name];
    if (value === undefined || process.env[env] !== undefined) continue;
    process.env[env] = value;
    applied = { ...applied, [name]: value };
  }
}

/** Returns the settings in effect and the source of each: an environment variable or the settings file. */
export function getEffectiveSettings(): readonly {
  readonly name: SettingName;
  readonly value: string;
  readonly from: string;
}[] {
  return SETTING_NAMES.flatMap((name) => {
    const value = process.env[SETTINGS[name].env];
    if (!value) return [];
    return [{ name, value, from: name in applied ? getSettingsPath() : SETTINGS[name].env }];
  });
}
