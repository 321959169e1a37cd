import { keyAt, type Rule } from './rule.ts';

/** Returns whether a command contains an address as a complete token. */
function names(command = '', address: string): boolean {
  return command.split(/[^\da-f.:]/i).includes(address);
}

export const sorryUnreached: Rule = {
  id: 'sorry-unreachable',
  title: 'a sorry server behind a VIP that the quorum takes away',
  why: 'When the quorum is lost, keepalived puts the sorry server into the table, and runs quorum_down. If that command takes the VIP off the director, no packet for it arrives there any more: nobody reaches the sorry server.',
  instead:
    'Leave the sorry server out, if another director should take over; or leave the VIP where it is, if clients should get its answer.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.sorry !== undefined && names(s.quorum?.down, s.vip))
      .map((s) => ({
        at: keyAt('services', s.name, 'sorry'),
        message: `${s.sorry?.node} answers only without a quorum, and the command that then runs names ${s.vip}: if it takes that off, nobody reaches ${s.sorry?.node}`,
      })),
};
