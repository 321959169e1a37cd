import { resolve } from 'node:path';
import { table } from '../columns.ts';
import {
  configFile,
  inForce,
  readSettings,
  SETTING_NAMES,
  SETTINGS,
  type SettingName,
  writeSettings,
} from '../config.ts';
import { drivers, STANDARD_DRIVER } from '../drivers/index.ts';
import { registryNamed } from '../engine/registry.ts';
import { EXIT, Failure } from '../failure.ts';
import { kernels, VERSIONED } from '../kernels/index.ts';
import { DRIVERS } from '../model/words.ts';
import { whyNoFrr } from '../nodes/own-frr.ts';
import { print, printJson } from '../output/print.ts';

function named(given: string): SettingName {
  const name = SETTING_NAMES.find((n) => n === given);
  if (name === undefined) throw new Failure('no-setting', { given, names: SETTING_NAMES });
  return name;
}

/** `lab config list`: lists each setting with its effective value and source. */
export async function list({ json }: { readonly json?: boolean }): Promise<number> {
  const set = inForce();
  const rows = SETTING_NAMES.map((name) => ({ name, ...set.find((s) => s.name === name), ...SETTINGS[name] }));
  if (json)
    printJson(rows.map(({ name, value, from, env }) => ({ name, value: value ?? null, from: from ?? null, env })));
  else
    print(
      table([
        ['SETTING', 'VALUE', 'SOURCE', 'DESCRIPTION'],
        ...rows.map((r) => [r.name, r.value ?? '', r.from ?? '', `${r.means} ($${r.env})`]),
      ]),
    );
  return EXIT.ok;
}

/** `lab config get`: prints the effective value of a setting. Returns 1 if it is not set. */
export async function get(given: string): Promise<number> {
  const name = named(given);
  const found = inForce().find((s) => s.name === name);
  if (!found) return EXIT.failed;
  print(found.value);
  return EXIT.ok;
}

/** Returns why a custom build or kernel is unusable, or undefined if it is usable or can only be checked later. */
function refusal(name: SettingName, value: string): string | undefined {
  const checks: Partial<Record<SettingName, () => string | undefined>> = {
    keepalived: () => drivers[STANDARD_DRIVER].missing(),
    frr: whyNoFrr,
    qemu: () => kernels[VERSIONED].missing?.(),
  };
  // The setting for a driver's custom build is named after the driver.
  const driver = DRIVERS.find((d) => d === name);
  const { env } = SETTINGS[name];
  const before = process.env[env];
  process.env[env] = value;
  try {
    return driver ? drivers[driver].missing() : checks[name]?.();
  } finally {
    if (before === undefined) delete process.env[env];
    else process.env[env] = before;
  }
}

/** `lab config set`: saves a setting in the user's config file. Paths are resolved against the working directory. */
export async function set(given: string, value: string): Promise<number> {
  const name = named(given);
  if (value === '') throw new Failure('empty-setting', { name });
  if (name === 'registry') registryNamed(value);
  const { env, path } = SETTINGS[name];
  const kept = path === 'always' || (path === 'if like one' && /^\.{0,2}\//.test(value)) ? resolve(value) : value;
  const other = inForce().some((s) => s.name === name && s.from === env);
  const why = refusal(name, kept);
  if (why !== undefined) throw new Failure('bad-setting', { name, why });
  writeSettings({ ...readSettings(), [name]: kept });
  const over = other ? `; currently overridden by $${env}` : '';
  print(`${name} set to ${kept} (${configFile()})${over}`);
  return EXIT.ok;
}

/** `lab config unset`: removes a setting from the user's config file. */
export async function unset(given: string): Promise<number> {
  const name = named(given);
  const { [name]: before, ...rest } = readSettings();
  if (before === undefined) print(`${name} is not set in ${configFile()}`);
  else {
    writeSettings(rest);
    print(`${name} is no longer set (it was ${before})`);
  }
  return EXIT.ok;
}
