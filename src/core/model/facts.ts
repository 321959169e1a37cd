// What a failure consists of, as data. `lab test --since` compares these, so that the wording of a message decides nothing.

/** A kind of problem and its values, such as `missing lb1 10.0.0.21:80`. It has no local path and no line number. */
export type Fact = string;

export function toFact(kind: string, ...values: readonly (string | number | boolean | undefined)[]): Fact {
  return [kind, ...values.map((value) => value ?? '-')].join(' ');
}

/** Returns what another program has printed without its plain numbers, which are lines and process IDs. */
export function withoutNumbers(output: string): string {
  return output.replaceAll(/(?<![\w.-])\d+(?![\w.-])/g, 'N');
}

export function toQuotedFact(node: string, output: string): Fact {
  return toFact('output', node, withoutNumbers(output));
}
