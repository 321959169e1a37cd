// The stand-in for the server to which keepalived sends the mail of `smtp_alert`.

import { extendNodes, NOTIFICATION_LOG, SAFE_NAME, withStandIns } from '../../cluster/stand-ins.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getNode, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Address, includesAddress, isLoopback, parseAddress } from '../../core/net/cidr.ts';
import { SMTP_GREETING } from '../../nodes/apps/responder.ts';
import { ImportNotes } from '../../programs/common/notes.ts';
import type { ImportedDirector } from '../import/cluster.ts';
import { requireAddress } from '../resolve/resolver.ts';
import { isPortTaken } from './backends.ts';
import type { DeriveContext } from './context.ts';

/** A host name resolves to this address. */
const LOOPBACK = '127.0.0.1';

/** Returns a lab that has the directors' mail servers. One with an address of its own is a node. */
export function withMailServers(lab: Lab, context: DeriveContext): Lab {
  return context.cluster.directors.reduce((current, director) => withMailServer(current, director, context), lab);
}

function withMailServer(lab: Lab, director: ImportedDirector, context: DeriveContext): Lab {
  const { mailServer, instances } = director.config;
  if (!mailServer) return lab;
  const { host, port, location, hasRecipients } = mailServer;
  // A derived backup would repeat the notes of its original.
  const notes = director.derived ? new ImportNotes() : context.notes;
  const address = getMailAddress(host);
  const isLocal = isLoopback(address);
  const hostsLine = `getent hosts ${host} > /dev/null || echo ${LOOPBACK} ${host} >> /etc/hosts`;
  const preparation = !parseAddress(host) && SAFE_NAME.test(host) ? [hostsLine] : [];
  const named = extendNodes(lab, ({ name }) => name === director.name && { preparation });
  const isVip =
    includesAddress(context.cluster.vips, address) || listServices(lab).some(({ vip }) => vip === address.text);
  const extended = isLocal || isVip ? named : withStandIns(named, [{ kind: 'host', address: address.text }]);
  const node = isLocal ? getNode(lab, director.name) : findNodeByAddress(extended, address.text);
  const obstacle = [
    !instances.some((i) => i.sendsMail) && 'no VRRP instance has smtp_alert',
    !hasRecipients && 'there is no notification_email',
    (isVip || (!isLocal && node?.kind === 'director')) && 'a director has that address',
    !node && 'the directors have no link to it',
    node && (node.container || isPortTaken(node, port, address.text, context)) && `your own program has port ${port}`,
  ].find(Boolean);
  if (obstacle || !node) {
    notes.warn(location, `mail to ${host}: ${obstacle}`);
    return named;
  }
  notes.invent(location, {
    kind: 'program',
    name: 'mail',
    description: `the mail server ${host}, by the lab's server on ${isLocal ? 'each director' : node.name}`,
  });
  const sink = { port, greeting: SMTP_GREETING, mailbox: NOTIFICATION_LOG };
  const local = { address: address.text, program: 'mail', startsLast: true } as const;
  // The stand-ins of notify scripts write to the same file, possibly as another user.
  const sharing = `touch ${NOTIFICATION_LOG} && chmod 666 ${NOTIFICATION_LOG}`;
  const extension = isLocal ? { standIns: [{ ...sink, ...local }], preparation: [sharing] } : { standIns: [sink] };
  return extendNodes(extended, ({ name }) => name === node.name && extension);
}

function getMailAddress(host: string): Address {
  return parseAddress(host) ?? requireAddress(LOOPBACK);
}

/** Finds the node that stores a director's mail. */
export function findMailbox(lab: Lab, { name, config: { mailServer } }: ImportedDirector): LabNode | undefined {
  const address = mailServer?.hasRecipients && getMailAddress(mailServer.host);
  if (!address) return undefined;
  const node = isLoopback(address) ? getNode(lab, name) : findNodeByAddress(lab, address.text);
  return node?.standIns?.some(({ port, mailbox }) => mailbox && port === mailServer.port) ? node : undefined;
}
