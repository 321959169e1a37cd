import { isFtp } from '../../../core/model/lookup.ts';
import { modes } from '../../../core/modes/index.ts';
import { getServiceModes } from '../../../nodes/drivers/table-entry.ts';
import { type LintRule, locateKey } from '../rule.ts';

export const ftpAddressRule: LintRule = {
  id: 'ftp-address',
  title: 'FTP servers behind NAT',
  reason:
    'An FTP server tells the client over the control connection where to open the data connection. By default it advertises its own address. A NAT director rewrites that address only if the ip_vs_ftp module is loaded.',
  fix: 'Configure the FTP servers to advertise the VIP (`pasv_address` in vsftpd, `MasqueradeAddress` in ProFTPD), or use DR or tunnel mode, where they accept connections on the VIP.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => isFtp(s) && getServiceModes(s).some((m) => modes[m].forwardingPath.target === 'real'))
      .map((s) => ({
        location: locateKey('services', s.name, 'port'),
        message: `the FTP servers of ${s.name} advertise their own addresses for data connections, which clients cannot reach`,
      })),
};
