import { type LintRule, locateKey } from '../rule.ts';

/** Returns whether a command contains an address as a complete token. */
function mentionsAddress(command = '', address: string): boolean {
  return command.split(/[^\da-f.:]/i).includes(address);
}

export const sorryUnreachableRule: LintRule = {
  id: 'sorry-unreachable',
  title: 'a sorry server behind a VIP that quorum_down removes',
  reason:
    'When quorum is lost, keepalived adds the sorry server to the table and runs quorum_down. If that command removes the VIP from the director, traffic stops arriving and the sorry server is unreachable.',
  fix: 'Remove the sorry server if another director should take over, or keep the VIP if clients should reach the sorry server.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.sorry !== undefined && mentionsAddress(s.quorum?.down, s.vip))
      .map((s) => ({
        location: locateKey('services', s.name, 'sorry'),
        message: `${s.sorry?.node} is used only when quorum is lost, but the quorum-down command mentions ${s.vip}: if it removes the VIP, clients cannot reach ${s.sorry?.node}`,
      })),
};
