import * as z from 'zod';
import { BUNDLED_BUILD } from '../../core/model/keywords.ts';
import { parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { describeBuildValues } from '../../programs/builds.ts';
import { mapBuilds } from '../../programs/index.ts';
import type { ProgramBuilds } from '../../programs/program.ts';

/**
 * A validated string. `expected` describes the valid values in error messages. Only a condition that is a pattern
 * becomes part of the JSON Schema.
 */
export function stringSchema(
  expected: string,
  description: string,
  ...conditions: (RegExp | ((text: string) => boolean))[]
) {
  const error = expecting(expected);
  const checks = conditions.map((c) => (c instanceof RegExp ? z.regex(c, error) : z.refine<string>(c, error)));
  return z
    .string(error)
    .check(...checks)
    .describe(`${description}: ${expected}`);
}

/** An integer in an inclusive range. */
export function integerSchema(description: string, min: number, max: number) {
  const expected = `an integer from ${min} to ${max}`;
  const error = expecting(expected);
  return z.int(error).min(min, error).max(max, error).describe(`${description}: ${expected}`);
}

/** A string that is not empty. */
export function textSchema(expected: string, description: string) {
  return stringSchema(expected, description, (v) => v !== '');
}

/** A mapping with these keys and no others. */
export function mappingSchema<Shape extends z.ZodRawShape>(expected: string, shape: Shape) {
  return z.strictObject(shape, expecting(expected));
}

/** A mapping whose keys the user chooses. */
export function recordSchema<T extends z.ZodType>(expected: string, key: z.ZodString, value: T) {
  return z.record(key, value, expecting(expected));
}

/** A value that can be written in several forms. */
export function unionSchema<const Forms extends readonly z.ZodType[]>(expected: string, forms: Forms) {
  return z.union(forms, expecting(expected));
}

/** A list, which may be empty. */
export function arraySchema<T extends z.ZodType>(expected: string, item: T) {
  return z.array(item, expecting(expected));
}

/** A list of at least one `noun`. */
export function listSchema<T extends z.ZodType>(item: T, expected: string, noun: string) {
  return arraySchema(expected, item).min(1, expecting(`at least one ${noun}`));
}

/** The arguments of `refine` for a mapping that must have exactly one of some keys. */
export function exactlyOneOf<Key extends string>(keys: readonly Key[]) {
  const isValid = (value: { readonly [K in Key]?: unknown }) =>
    keys.filter((key) => value[key] !== undefined).length === 1;
  return [isValid, expecting(`exactly one of ${keys.join(', ')}`)] as const;
}

/** One of a fixed set of keywords. */
export function enumSchema<const T extends readonly [string, ...string[]]>(description: string, values: T) {
  return z.enum(values, expecting(`one of ${values.join(', ')}`)).describe(description);
}

/** A boolean. */
export function booleanSchema(description: string) {
  return z.boolean(expecting('true or false')).describe(description);
}

/** Builds the zod options that report "expected ..." for a value of the wrong type. */
export function expecting(expected: string) {
  return { error: `expected ${expected}` };
}

/** An IPv4 or IPv6 address. */
export const addressSchema = (description: string) =>
  stringSchema('an address such as 192.168.100.11', description, (v) => parseAddress(v) !== undefined);
export const LOOPBACK_ADDRESSES: readonly string[] = ['127.0.0.1', '::1'];
/** Describes the valid range of a duration, for error messages and documentation. */
export const describeDurationRange = (min: string, max: string, unit?: string) =>
  `a duration such as ${unit === undefined ? '500ms, 3s or 1.5s' : '3s or 1m'}, from ${min} to ${max}${unit === undefined ? '' : `, in steps of ${unit}`}`;

/**
 * A duration from `min` to `max`, both in lab file notation, which it parses into milliseconds. Pass `unit` if the
 * consuming program accepts only multiples of it.
 */
export function durationSchema(description: string, min: string, max: string, unit?: string) {
  // No range has -1, so other text gets the same message as a duration that is too long.
  const toMs = (text: string) => parseDuration(text) ?? -1;
  const [minMs, maxMs, stepMs] = [toMs(min), toMs(max), toMs(unit ?? '1ms')];
  const expected = describeDurationRange(min, max, unit);
  const isInRange = (ms: number) => ms >= minMs && ms <= maxMs && ms % stepMs === 0;
  const limits = z
    .number(expecting(expected))
    .refine(isInRange, { ...expecting(expected), params: { isDuration: true } });
  return z.string(expecting(expected)).transform(toMs).pipe(limits).describe(`${description}: ${expected}`);
}
/** A timeout or an interval of something that is polled. */
export const timerSchema = (description: string) => durationSchema(description, '10ms', '60m');
/** A shell command, on one or more lines. */
export const commandSchema = (description: string) => stringSchema('a command', description, isShellCommand);
/** Returns whether a string can be passed to a shell: it is not blank and contains no NUL. */
export function isShellCommand(value: string): boolean {
  return value.trim() !== '' && !value.includes('\0');
}
/** A file, relative to the lab file. */
export const pathSchema = (description: string) => textSchema('a path relative to the lab file', description);

/** Names of nodes and segments become interface names, which Linux limits to 15 characters. */
export const NODE_NAME = /^[a-z][a-z0-9-]{0,11}$/;
/** A node's or segment's name. */
export const nodeNameSchema = (description: string) =>
  stringSchema(
    'a name of at most 12 lower-case letters, digits and hyphens that begins with a letter',
    description,
    NODE_NAME,
  );
/** The name of a real server in its service. */
export const realServerKeySchema = (description: string) =>
  stringSchema(
    'a node name, with a port if the node runs several real servers: rs1, or rs1:8002',
    description,
    /^[a-z][a-z0-9-]{0,11}(:[1-9][0-9]{0,4})?$/,
    (key) => Number(key.split(':')[1] ?? 1) <= 65535,
  );
/** A name that does not become an interface name. */
export const identifierSchema = (description: string) =>
  stringSchema(
    'a name of at most 31 letters, digits, hyphens and underscores that begins with a letter',
    description,
    /^[A-Za-z][A-Za-z0-9_-]{0,30}$/,
  );

/** The message for an address with an optional prefix. */
export const HOST_ADDRESS_HINT = 'an address such as 192.168.100.11 or 192.168.100.11/24';
/** An address, with or without a prefix length. */
export const hostAddressSchema = (description: string) =>
  stringSchema(HOST_ADDRESS_HINT, description, (v) => parseAddress(v) !== undefined || parseSubnet(v) !== undefined);
/** A subnet. */
export const subnetSchema = (description: string) =>
  stringSchema('a subnet such as 192.168.100.0/24', description, (v) => parseSubnet(v) !== undefined);

/** One value or a list of them. */
export function oneOrMore<T extends z.ZodType>(item: T, expected: string, description: string) {
  const hint = `${expected}, or a list of these`;
  const list = z.array(item).min(1, expecting('at least one item'));
  return unionSchema(hint, [item, list]).describe(`${description}: ${hint}`);
}

/** One file or several. */
export const pathListSchema = (description: string) => oneOrMore(pathSchema('A file'), 'a path', description);
/** One address or several. */
export const addressListSchema = (description: string) =>
  oneOrMore(hostAddressSchema(description), HOST_ADDRESS_HINT, description);
/** An MTU, from the minimum that every host accepts (RFC 791 §3.1) to the largest common jumbo frame. */
export const mtuSchema = (description: string) => integerSchema(description, 576, 9216);
/** A port. */
export const portSchema = (description: string) => integerSchema(description, 1, 65535);

/** A build or a Debian package version. Versions must be strings, because YAML would read 10.10 as 10.1. */
export function buildSchema(builds: ProgramBuilds, description: string) {
  const version = `a quoted version such as "${builds.bundled}"`;
  return textSchema(
    builds.custom ? `a path relative to the lab file, or ${version}` : version,
    `${description}: ${describeBuildValues(builds)}. \`${BUNDLED_BUILD}\` is the bundled one`,
  );
}

const BUILDS_EXAMPLE = 'replacements for the bundled programs: { keepalived: ./build/keepalived, haproxy: "2.6" }';

export const buildsSchema = mappingSchema(
  BUILDS_EXAMPLE,
  mapBuilds((builds) => buildSchema(builds, `The ${builds.title} of ${builds.nodes}`).optional()),
);

export const nodeBuildsSchema = mappingSchema(
  BUILDS_EXAMPLE,
  mapBuilds((builds) => buildSchema(builds, `This node's ${builds.title}`).optional()),
).describe("Overrides the lab's `builds`, and flags such as `--keepalived`, on this node");
