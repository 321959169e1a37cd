import { readLab } from '../../src/config/read.ts';
import type { ReferencedFileReader } from '../../src/config/resolve/resolver.ts';
import { parseLabSource } from '../../src/config/source.ts';
import { formatDiagnostic } from '../../src/core/errors/diagnostic.ts';
import { fail } from '../../src/core/errors/result.ts';
import type { Lab } from '../../src/core/model/lab.ts';
import { resolveLab } from './resolve-lab.ts';

/** A file reader for an empty lab folder. */
export const NO_FILES: ReferencedFileReader = () => fail('is not there');

export function readBundledLab(name: string): Lab {
  const result = readLab(`labs/${name}/lab.yaml`);
  if (!result.ok) throw new Error('the lab file is invalid');
  return result.value;
}

/** Loads the bundled fnat-keepalived lab. */
export function fnatLab(): Lab {
  return readBundledLab('fnat-keepalived');
}

/** Returns the formatted errors of a lab file that references no other files. */
export function collectLabErrors(text: string | Buffer): string[] {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  return lab.ok ? [] : lab.error.map(formatDiagnostic);
}

/** Builds a lab with one director, one real server and a service with the given extra keys. */
export function oneServerLab(serviceKeys: string): Lab {
  return labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }, ${serviceKeys} }
`);
}

/** Resolves a lab file that references no other files. Throws if it is invalid. */
export function labFromYaml(text: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

const PROXY_VRRP = 'vrrp: { VI_1: { on: lan, id: 71, priorities: { lb1: 150, lb2: 100 }, addresses: [10.20.0.10] } }';

/** Two directors that serve two ports themselves. `keys` are the top-level keys that give them a VIP. */
export function proxyPairLab(keys = PROXY_VRRP): Lab {
  return labFromYaml(`lab: proxy
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11, serve: [80/tcp, 443/tls] }
  lb2: { kind: director, lan: 10.20.0.12, serve: [80/tcp, 443/tls] }
${keys}
`);
}
