import { gunzipSync, gzipSync } from 'node:zlib';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { attempt } from '../../core/util/safe-read.ts';
import type { Container } from './engine.ts';

/** Returns the name of a lab's fabric container, or of a node's container. */
export function getContainerName(lab: string, node?: string): string {
  return node === undefined ? `lvslab.${lab}` : `lvslab.${lab}.${node}`;
}

/** The `kind` label of a container that runs the `image` of a node. */
export const APPLICATION_KIND = 'application';

/** The `kind` label of a container that belongs to a lab but not to its network. */
export const HELPER_KIND = 'helper';

/** Returns the name of the container that runs the `image` of a node. */
export function getApplicationName(lab: string, node: string): string {
  return `${getContainerName(lab, node)}.app`;
}

/** Returns whether a container is the fabric of its lab. */
export function isFabric(container: Container): boolean {
  return container.name === getContainerName(container.labels[LABEL.lab] ?? '');
}

/**
 * Returns the ID of a container's fabric, or its own ID if it is the fabric. This distinguishes labs with the same
 * name.
 */
export function getFabricId(container: Container): string | undefined {
  return isFabric(container) ? container.id : container.labels[LABEL.fabric];
}

/** Increment when the `Lab` type changes incompatibly, so that labs started by older versions are not misread. */
const MODEL_VERSION = 2;

/** Serializes a lab into a label value. */
export function packLab(lab: Lab): string {
  return gzipSync(JSON.stringify({ version: MODEL_VERSION, lab })).toString('base64');
}

/** Maximum size of a lab after unpacking; a lab of 300 nodes takes a megabyte. */
const MAX_LAB_BYTES = 64 * 1024 * 1024;
const REQUIRED_ARRAYS: (keyof Lab)[] = ['segments', 'nodes', 'services', 'snat', 'vrrp', 'ospf', 'scenario'];

/** Deserializes a lab from a label value. Throws if another version or another program wrote the label. */
export function unpackLab(text: string): Lab {
  const json = gunzipSync(Buffer.from(text, 'base64'), { maxOutputLength: MAX_LAB_BYTES });
  const { version, lab } = JSON.parse(json.toString('utf8')) as { version?: number; lab?: Lab | null };
  const hasNames = typeof lab?.name === 'string' && typeof lab.lab === 'string';
  const isComplete = hasNames && REQUIRED_ARRAYS.every((list) => Array.isArray(lab[list]));
  if (version !== MODEL_VERSION || !isComplete) throw new Error('this lab was created by another version');
  return lab;
}

/** Like `unpackLab`, but returns undefined if the label is missing or unreadable. */
export function tryUnpackLab(text: string | undefined): Lab | undefined {
  return text === undefined ? undefined : attempt(() => unpackLab(text));
}
