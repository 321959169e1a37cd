import { Redactor } from '../text/secrets.ts';
import type { Lab } from './lab.ts';
import { listServices } from './lookup.ts';
import type { UserFile } from './node.ts';
import { listFaultFiles } from './step.ts';

/** Returns the user's files that a lab contains. */
export function listUserFiles(lab: Lab): readonly UserFile[] {
  return [
    ...lab.nodes.flatMap((node) => [
      node.setup,
      node.keepalived,
      node.routing?.file,
      node.tableManager?.file,
      ...Object.values(node.files),
    ]),
    ...listFaultFiles(lab.scenario),
  ].filter((file) => file !== undefined);
}

/** Returns a redactor for the secrets in a lab's definition, files and commands. Extends `redactor` if one is given. */
export function collectLabSecrets(lab: Lab, redactor = new Redactor()): Redactor {
  if (lab.change?.labs) collectLabSecrets(lab.change.labs.new, redactor);
  const texts = [...new Set(listUserFiles(lab).map(decodeFile))].filter((text) => !text.includes('\0'));
  const routing = [
    ...(lab.bgp ?? []).flatMap((d) => d.sessions ?? []),
    ...lab.ospf.flatMap((d) => d.authentication ?? []),
  ];
  for (const { password } of [...lab.vrrp, ...routing]) if (password !== undefined) redactor.addSecret(password);
  for (const [name, value] of listServices(lab).flatMap(({ request }) => Object.entries(request?.headers ?? {})))
    if (/auth|token|secret|key|pass/i.test(name)) redactor.addSecret(value);
  const ftpUsers = listServices(lab).flatMap(({ ftp }) => ftp?.user ?? []);
  for (const user of ftpUsers) redactor.addSecret(user.slice(user.indexOf(':') + 1));
  // auth_hmac can read a key from a file: `key 1 file:/etc/keepalived/key`.
  const keyPaths = new Set(texts.flatMap((text) => text.match(/(?<=\bfile:)[^\s"']+/g) ?? []));
  for (const [path, file] of lab.nodes.flatMap((node) => Object.entries(node.files)))
    if (keyPaths.has(path)) redactor.addSecret(decodeFile(file).trim().replace(/^hex:/, ''));

  const names = new Set<string>();
  const visit = (value: unknown): void => {
    if (typeof value === 'string' && !ftpUsers.includes(value)) {
      if (/[\s=]/.test(value)) texts.push(value);
      else names.add(value);
    }
    if (typeof value !== 'object' || value === null || 'base64' in value) return;
    // The expected output of a command may be a bare secret, which must not pass for a name.
    if ('command' in value) texts.push(Object.values(value).flat().join('\n'));
    else Object.values(value).forEach(visit);
  };
  // What is copied from a proxy's files is no more public than they are.
  const copied = { proxies: undefined, proxyObservations: undefined, sourceMap: undefined, change: undefined };
  visit({
    ...lab,
    ...copied,
    from: undefined,
    ospf: [],
    bgp: [],
    vrrp: lab.vrrp.map(({ password: _, ...instance }) => instance),
  });
  return redactor.addPublicNames(names).scan(texts);
}

function decodeFile(file: UserFile): string {
  return Buffer.from(file.base64, 'base64').toString();
}
