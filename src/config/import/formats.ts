const FOREIGN_FORMATS: readonly (readonly [description: string, pattern: RegExp])[] = [
  ['an ldirectord.cf', /^virtual6?[ \t]*=/m],
  ['an HAProxy configuration', /^(frontend|backend|listen)[ \t]+\S+[^{;\n]*$/m],
  ['an nginx configuration', /^[ \t]*(http|events|stream|upstream[ \t]+\S+)[ \t]*\{/m],
  ['a Piranha lvs.cf', /^(serial_no|primary)[ \t]*=/m],
  ['a YAML document', /^(apiVersion|kind):[ \t]/m],
];

/** Names the format of a file that `lab import` cannot read, or returns undefined if it may be able to. */
export function describeForeignFormat(text: string): string | undefined {
  if (/^[^#!\n]*<%/m.test(text))
    return 'this is an ERB template, not a configuration; import the rendered file instead';
  const [description] = FOREIGN_FORMATS.find(([, pattern]) => pattern.test(text)) ?? [];
  return (
    description &&
    `this is ${description}; lab import reads keepalived.conf files and ipvsadm rules. To add other software to the lab afterwards, see \`lab docs import\``
  );
}
