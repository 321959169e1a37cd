import type { LabNode } from '../../core/model/node.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { ConfigLog, ConfigWarning } from '../common/log.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import { CONFIG_LOAD_TIMEOUT_MS, parseConfigLoads } from './log.ts';
import { usesKeyword } from './syntax.ts';
import { explainUnknownKeyword } from './versions.ts';

/** Statements that keepalived 2.3.3 rejects, but whose loss puts neither a service nor a failover at risk. */
const INEFFECTIVE_STATEMENTS = [
  // The default is no delay.
  /^(vrrp_)?(garp|gna)_interval\s+0(\.0*)?$/,
  // Whatever only concerns mail, SNMP or the director's name in them, and a line of a list of recipients.
  /^(notification_e?mail\w*|smtp_\w+|snmp_\w+|enable_(snmp\w*|traps)|router_id|lvs_id)(\s|$)|^[\w.+-]+@[\w.-]+$/,
  // IPVS never got this netmask.
  /^nat_mask\s/,
  // Only HTTP_GET and SSL_GET have ever known this name of `retry`. Other checks retry once, which the lab measures.
  /^nb_(get|sock)_retry\s+\d+$/,
  // An unknown state counts as BACKUP, and the priorities decide the election in any case.
  /^state\s+\w+$/,
  // The lowest quorum is the default.
  /^quorum\s+0$/,
];

/** Returns whether a warning of keepalived is about a line of a director's files that it ignores without effect. */
function concernsIneffectiveStatement(node: LabNode, warning: string): boolean {
  if (/Warning - empty \w+ block$/.test(warning)) return true;
  // The instance starts as a backup, as with an unknown state.
  if (warning.includes('Initial state master is incompatible with AH')) return true;
  const [, path = KEEPALIVED_CONF, line] = /^\((?:(.+): )?Line (\d+)\) /.exec(warning) ?? [];
  const lines = readFileText(path === KEEPALIVED_CONF ? node.keepalived : node.files[path]).split('\n');
  const text = lines[Number(line) - 1];
  return INEFFECTIVE_STATEMENTS.some((pattern) => pattern.test(text?.replace(/[#!].*/, '').trim() ?? ''));
}

function describeWarning(node: LabNode, message: string): ConfigWarning {
  return {
    message,
    isHarmless: concernsIneffectiveStatement(node, message),
    hint: explainUnknownKeyword(message),
    concernsTracker: /\btrack(ed)?[ _](script|file|process|interface)\b/.test(message),
    // Logged for a script of any kind (lib/notify.c).
    unexecutableScript: /script '([^']+)' is not executable/.exec(message)?.[1],
  };
}

export const KEEPALIVED_CONFIG_LOG: ConfigLog = {
  timeoutMs: CONFIG_LOAD_TIMEOUT_MS,
  read(node, lines) {
    const loads = parseConfigLoads(lines);
    const latest = loads.at(-1);
    // A reload repeats every warning except those about a startup script (reload_config in core/main.c).
    const startup = usesKeyword(node, 'startup_script') ? loads.findLast(({ kind }) => kind === 'startup') : undefined;
    const messages = new Set([...(startup?.warnings ?? []), ...(latest?.warnings ?? [])]);
    return {
      warnings: [...messages].map((message) => describeWarning(node, message)),
      pending: latest?.complete ? undefined : { startIndex: latest?.lineIndex },
    };
  },
};
