/** A configuration block: the text before the opening brace and the contents of the braces. */
export type ConfigBlock = readonly [head: string, body: readonly (string | ConfigBlock)[]];

/** Renders lines and blocks in the syntax shared by keepalived.conf and dpvs.conf. */
export function renderConfigBlocks(lines: readonly (string | ConfigBlock)[], indent = ''): string {
  return lines
    .map((line) =>
      typeof line === 'string'
        ? `${indent}${line}\n`
        : `${indent}${line[0]} {\n${renderConfigBlocks(line[1], `${indent}    `)}${indent}}\n`,
    )
    .join('');
}
