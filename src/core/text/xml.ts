import type { Element } from '@xmldom/xmldom';
import { requirePackage } from '../util/packages.ts';

/** An XML element. Attribute values and text may contain any characters. */
export interface XmlElement {
  readonly name: string;
  readonly attributes: Readonly<Record<string, string | number>>;
  readonly content: string | readonly XmlElement[];
}

export function createXmlElement(
  name: string,
  attributes: XmlElement['attributes'],
  content: XmlElement['content'] = [],
): XmlElement {
  return { name, attributes, content };
}

/**
 * Returns an element as an XML 1.0 document, without a declaration. Characters that XML does not allow (most control
 * characters, lone surrogates, U+FFFE, U+FFFF) become U+FFFD, the replacement character.
 */
export function serializeXml(root: XmlElement): string {
  const { DOMImplementation, XMLSerializer }: typeof import('@xmldom/xmldom') = requirePackage('@xmldom/xmldom');
  const document = new DOMImplementation().createDocument(null, '');
  /** `indent` is a newline followed by the element's indentation. */
  const toDom = ({ name, attributes, content }: XmlElement, indent: string): Element => {
    const element = document.createElement(name);
    const appendText = (text: string) => element.appendChild(document.createTextNode(sanitizeXmlText(text)));
    for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, sanitizeXmlText(String(value)));
    if (typeof content === 'string') appendText(content);
    else if (content.length > 0) {
      for (const child of content) {
        appendText(`${indent}  `);
        element.appendChild(toDom(child, `${indent}  `));
      }
      appendText(indent);
    }
    return element;
  };
  document.appendChild(toDom(root, '\n'));
  // Throws if the document would not be well-formed.
  return `${new XMLSerializer().serializeToString(document, { requireWellFormed: true })}\n`;
}

/** Replaces characters that XML does not allow (XML 1.0 §2.2). */
function sanitizeXmlText(text: string): string {
  return text.replace(/[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd');
}
