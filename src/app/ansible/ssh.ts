// OpenSSH reaches blank nodes through `lab exec`, so no port is open.

import { generateKeyPairSync } from 'node:crypto';
import { join } from 'node:path';
import type { Lab } from '../../core/model/lab.ts';
import { getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { PACKAGE_ROOT } from '../../core/util/folders.ts';
import { ensureFolder, PRIVATE_MODES, writeRestricted } from '../../core/util/safe-files.ts';
import { pathExists } from '../../core/util/safe-read.ts';
import { quoteArgument, scriptCommand } from '../../core/util/shell.ts';

/** The path of a Unix socket has 104 bytes on macOS. ssh adds the user, the node and a temporary suffix. */
const MAX_SOCKET_FOLDER_BYTES = 56;

/** ssh with the lab's configuration. Any option but these could name a proxy, a socket or a file that leads elsewhere. */
const SSH_SCRIPT = `kept=()
while getopts 46AaCfGgKkMNnqsTtVvXxYyB:b:c:D:E:e:F:I:i:J:L:l:m:O:o:P:p:Q:R:S:W:w: option; do
  case $option in
    [nqsTtv]) kept+=("-$option") ;;
    [lO]) kept+=("-$option" "$OPTARG") ;;
    o) [[ $OPTARG != User=* ]] || kept+=(-o "$OPTARG") ;;
    '?') exit 255 ;;
  esac
done
shift $((OPTIND - 1))
exec ssh -F "$folder/config" "\${kept[@]}" -- "$@"`;

/** Lists the names and addresses that stand for a node. */
export function listNodeAliases(node: LabNode): readonly string[] {
  return [node.name, ...(node.hostnames ?? []), ...getNodeAddresses(node)];
}

/** Renders a file for `ssh -F`. `folder` is that of `writeSshPrograms`. */
export function renderSshConfig({ name, nodes }: Lab, folder: string): string {
  const getPath = (file: string) => join(folder.replaceAll('%', '%%'), file);
  // ssh splits most settings itself, but passes ProxyCommand to the user's shell.
  const formatPath = (file: string) => `"${getPath(file).replaceAll(/["\\]/g, '\\$&')}"`;
  const sharesConnections = Buffer.byteLength(folder) <= MAX_SOCKET_FOLDER_BYTES;
  const renderHost = (node: LabNode) => `Host ${listNodeAliases(node).join(' ')}
  HostName ${node.name}
  User root
  ProxyCommand ${quoteArgument(getPath('proxy'))} ${node.name} '%r'
  IdentityFile ${formatPath('key')}
  IdentitiesOnly yes
  StrictHostKeyChecking no
  UserKnownHostsFile /dev/null
  LogLevel ERROR
  ControlMaster auto
  ControlPersist 60
  ControlPath ${sharesConnections ? formatPath('%r@%h') : 'none'}
`;
  const others = `Host *\n  ProxyCommand sh -c 'echo that host is not a blank node of the lab ${name} >&2'\n`;
  return [...nodes.filter(({ isBlank }) => isBlank).map(renderHost), others].join('\n');
}

/** Writes the lab's key, and an ssh, scp, sftp and rsync that connect to its blank nodes or fail. */
export function writeSshPrograms(lab: Lab, folder: string): void {
  ensureFolder(folder, PRIVATE_MODES.folder);
  const keyPath = join(folder, 'key');
  if (!pathExists(keyPath)) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeRestricted(keyPath, String(privateKey.export({ type: 'sec1', format: 'pem' })), PRIVATE_MODES.file);
  }
  writeRestricted(join(folder, 'config'), renderSshConfig(lab, folder), PRIVATE_MODES.file);
  const exec = [process.execPath, join(PACKAGE_ROOT, 'bin', 'lab'), 'exec', '-i', lab.name].map(quoteArgument);
  const scripts = {
    proxy: `exec ${exec.join(' ')} "$1" -- ${scriptCommand('sshd')[0]} "$2" "$(ssh-keygen -yf "$folder/key")"`,
    ssh: SSH_SCRIPT,
    scp: 'exec scp -S "$folder/ssh" "$@"',
    sftp: 'exec sftp -S "$folder/ssh" "$@"',
    // The last --rsh counts. rsync splits it without a shell, and takes a doubled quote for a literal one.
    rsync: `exec rsync "$@" --rsh ${quoteArgument(`'${folder.replaceAll("'", "''")}/ssh'`)}`,
  };
  for (const [name, script] of Object.entries(scripts))
    writeRestricted(join(folder, name), `#!/usr/bin/env bash\nfolder=${quoteArgument(folder)}\n${script}\n`, 0o700);
}
