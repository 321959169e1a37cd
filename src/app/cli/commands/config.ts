import { resolve } from 'node:path';
import { EXIT_CODES, Failure } from '../../../core/errors/failure.ts';
import { DRIVERS } from '../../../core/model/keywords.ts';
import { formatColumns } from '../../../core/text/columns.ts';
import { DEFAULT_DRIVER, drivers } from '../../../nodes/drivers/index.ts';
import { validateCustomFrr } from '../../../nodes/frr/custom-frr.ts';
import { CUSTOMIZABLE_KERNEL, kernels } from '../../../nodes/kernels/index.ts';
import { print, printJson } from '../../../report/terminal/print.ts';
import { resolveRegistry } from '../../../runtime/images/registry.ts';
import {
  getEffectiveSettings,
  getSettingsPath,
  readSettings,
  SETTING_NAMES,
  SETTINGS,
  type SettingName,
  writeSettings,
} from '../user-settings.ts';

function parseSettingName(input: string): SettingName {
  const name = SETTING_NAMES.find((n) => n === input);
  if (name === undefined) throw new Failure('no-setting', { given: input, names: SETTING_NAMES });
  return name;
}

/** `lab config list`: lists each setting with its effective value and source. */
export async function runConfigList({ json }: { readonly json?: boolean }): Promise<number> {
  const effective = getEffectiveSettings();
  const rows = SETTING_NAMES.map((name) => ({ name, ...effective.find((s) => s.name === name), ...SETTINGS[name] }));
  if (json)
    printJson(rows.map(({ name, value, from, env }) => ({ name, value: value ?? null, from: from ?? null, env })));
  else
    print(
      formatColumns([
        ['SETTING', 'VALUE', 'SOURCE', 'DESCRIPTION'],
        ...rows.map((r) => [r.name, r.value ?? '', r.from ?? '', `${r.description} ($${r.env})`]),
      ]),
    );
  return EXIT_CODES.ok;
}

/** `lab config get`: prints the effective value of a setting. Returns 1 if it is not set. */
export async function runConfigGet(input: string): Promise<number> {
  const name = parseSettingName(input);
  const found = getEffectiveSettings().find((s) => s.name === name);
  if (!found) return EXIT_CODES.failed;
  print(found.value);
  return EXIT_CODES.ok;
}

/** Returns why a custom build or kernel is unusable, or undefined if it is usable or can only be checked later. */
function validateSetting(name: SettingName, value: string): string | undefined {
  const checks: Partial<Record<SettingName, () => string | undefined>> = {
    keepalived: () => drivers[DEFAULT_DRIVER].checkBuild(),
    frr: validateCustomFrr,
    qemu: () => kernels[CUSTOMIZABLE_KERNEL].validateCustomBuild?.(),
  };
  // The setting for a driver's custom build is named after the driver.
  const driver = DRIVERS.find((d) => d === name);
  const { env } = SETTINGS[name];
  const previous = process.env[env];
  process.env[env] = value;
  try {
    return driver ? drivers[driver].checkBuild() : checks[name]?.();
  } finally {
    if (previous === undefined) delete process.env[env];
    else process.env[env] = previous;
  }
}

/** `lab config set`: saves a setting in the user's config file. Paths are resolved against the working directory. */
export async function runConfigSet(input: string, value: string): Promise<number> {
  const name = parseSettingName(input);
  if (value === '') throw new Failure('empty-setting', { name });
  if (name === 'registry') resolveRegistry(value);
  const { env, path } = SETTINGS[name];
  const storedValue =
    path === 'always' || (path === 'if-path-like' && /^\.{0,2}\//.test(value)) ? resolve(value) : value;
  const isOverridden = getEffectiveSettings().some((s) => s.name === name && s.from === env);
  const reason = validateSetting(name, storedValue);
  if (reason !== undefined) throw new Failure('bad-setting', { name, reason });
  writeSettings({ ...readSettings(), [name]: storedValue });
  const overrideNote = isOverridden ? `; currently overridden by $${env}` : '';
  print(`${name} set to ${storedValue} (${getSettingsPath()})${overrideNote}`);
  return EXIT_CODES.ok;
}

/** `lab config unset`: removes a setting from the user's config file. */
export async function runConfigUnset(input: string): Promise<number> {
  const name = parseSettingName(input);
  const { [name]: previous, ...rest } = readSettings();
  if (previous === undefined) print(`${name} is not set in ${getSettingsPath()}`);
  else {
    writeSettings(rest);
    print(`${name} is no longer set (it was ${previous})`);
  }
  return EXIT_CODES.ok;
}
