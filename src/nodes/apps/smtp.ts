import { addPackages } from '../images/packages.ts';
import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { bannerApp } from './banner.ts';

/** The Debian package that has msmtpd. */
export const MSMTPD_PACKAGE = 'msmtp-mta';

/** Debian's msmtpd as a mail sink. Clients only read its greeting. */
export const smtpApp: AppDefinition & { readonly program: string } = {
  ...bannerApp,
  portKind: 'smtp',
  program: 'msmtpd',
  image: (parent) => addPackages(parent, [MSMTPD_PACKAGE]),
  buildConfig(_, ports) {
    // msmtpd appends the recipients to the command.
    const command = ['msmtpd', '--interface=::', `--port=${ports[0]?.port}`, '--command=cat > /dev/null; :'];
    return buildBuiltInServerConfig(smtpApp, command, ports);
  },
  portLimits: [{ singlePortKind: 'smtp', label: 'one mail server, on one port' }],
};
