// The stand-in for the mail server of `smtp_alert`: a mail sink on each director.
import { isLoopback, parseAddress } from '../../core/net/cidr.ts';
import type { VrrpInstanceConfig } from '../keepalived/config-model.ts';
import type { ImportContext } from './context.ts';
import type { ImportedDirector } from './directors.ts';
import { NOTIFICATION_LOG } from './stand-ins.ts';

/** Returns why the lab cannot receive a director's mail, or undefined if it can. */
function findMailObstacle({ config }: ImportedDirector, { topology }: ImportContext): string | undefined {
  const { mailServer, instances } = config;
  if (!mailServer || !instances.some((i) => i.sendsMail)) return 'no VRRP instance has smtp_alert';
  if (!mailServer.hasRecipients) return 'there is no notification_email';
  const addresses = [
    ...[...topology.directors.values()].flat(),
    ...[...topology.servers.values(), ...topology.clients].flatMap(({ assignments }) => assignments),
    ...topology.router,
    ...instances.flatMap(({ vips }) => vips),
  ];
  return addresses.some(({ address }) => address.text === mailServer.host)
    ? 'a node of the lab has that address'
    : undefined;
}

/** Returns the program that receives a director's mail, and reports it, or else why there is none. */
export function buildMailProgram(director: ImportedDirector, context: ImportContext): object | undefined {
  const { mailServer } = director.config;
  if (!mailServer) return undefined;
  const { host, port, location } = mailServer;
  const obstacle = findMailObstacle(director, context);
  if (!director.derived && obstacle !== undefined) context.notes.warn(location, `mail to ${host}: ${obstacle}`);
  if (obstacle !== undefined) return undefined;
  if (!director.derived) context.notes.replace(location, `the mail server ${host}, by msmtpd on each director`);
  // A host name resolves to the loopback address.
  const address = parseAddress(host);
  const assign = address && !isLoopback(address) ? `ip address replace ${address.text} dev lo scope host && ` : '';
  const command = `${assign}exec msmtpd --interface=:: --port=${port} --command='cat >> ${NOTIFICATION_LOG}; :'`;
  return { command, ready: `tcp:${port}` };
}

/** Expects the mail in which a director says that it has become master of an instance. */
export function buildMailChecks(
  director: ImportedDirector,
  { name, sendsMail }: VrrpInstanceConfig,
  context: ImportContext,
): readonly object[] {
  if (!sendsMail || findMailObstacle(director, context) !== undefined) return [];
  const command = `grep -F '${name.replaceAll("'", String.raw`'\''`)} - Entering MASTER state' ${NOTIFICATION_LOG}`;
  return [{ run: { on: director.name, command, title: `${director.name} sends mail about ${name}`, within: '3s' } }];
}
