import { type Document, isAlias, isNode, isScalar, visit } from 'yaml';
import { PASSWORD_KEYWORD, Redactor } from '../core/text/secrets.ts';

const PASSWORD_KEY = new RegExp(`^(?:auth_)?${PASSWORD_KEYWORD.source}$`, 'i');

/** The secrets of a lab file. */
export interface SourceSecrets {
  readonly redactor: Redactor;
  /** The file's lines with the value of every password key masked, in whichever YAML style it is written. */
  readonly maskedLines: readonly string[];
}

/** Finds the secrets in a lab file, which need not be valid. */
export function findSourceSecrets(text: string, document: Document): SourceSecrets {
  const redactor = new Redactor().scan([text]);
  const characters = text.split('');
  visit(document, {
    Pair: (_, { key, value }, ancestors) => {
      // A key at the depth of `nodes.NAME` or `services.NAME` is a name, not a setting.
      const isEntryName = ancestors.length === 4;
      if (isEntryName || !isScalar(key) || !PASSWORD_KEY.test(String(key.value))) return;
      const node = isAlias(value) ? value.resolve(document) : value;
      if (!isNode(node) || !node.range) return;
      if (isScalar(node) && node.value !== null) redactor.addSecret(String(node.value).trim());
      // An unescaped quote ends the YAML value early, but what follows it is still part of the password.
      let end = node.range[1];
      if (/["']/.test(text.charAt(end - 1))) while (/[^\s,}\]]/.test(text.charAt(end))) end++;
      for (let i = node.range[0]; i < end; i++) if (/[^\s"']/.test(text.charAt(i))) characters[i] = '*';
    },
  });
  return { redactor, maskedLines: characters.join('').split(/\r?\n/) };
}
