import { DOMImplementation, type Document, type Node, XMLSerializer } from '@xmldom/xmldom';

/** An XML element. Attribute values and text may contain any characters. */
export interface XmlElement {
  readonly name: string;
  readonly attributes: Readonly<Record<string, string | number>>;
  readonly content: string | readonly XmlElement[];
}

export function createXmlElement(
  name: string,
  attributes: Readonly<Record<string, string | number>>,
  content: string | readonly XmlElement[] = [],
): XmlElement {
  return { name, attributes, content };
}

/**
 * Returns an element as an XML 1.0 document, without a declaration. Characters that XML does not allow (most control
 * characters, lone surrogates, U+FFFE, U+FFFF) become U+FFFD, the replacement character.
 */
export function serializeXml(root: XmlElement): string {
  const document = new DOMImplementation().createDocument(null, '');
  appendElement(document, document, root, '\n');
  // Throws if the document would not be well-formed.
  return `${new XMLSerializer().serializeToString(document, { requireWellFormed: true })}\n`;
}

/** Appends an element. `indent` is a newline followed by the element's indentation. */
function appendElement(
  document: Document,
  parent: Node,
  { name, attributes, content }: XmlElement,
  indent: string,
): void {
  const domElement = document.createElement(name);
  parent.appendChild(domElement);
  for (const [key, value] of Object.entries(attributes)) domElement.setAttribute(key, sanitizeXmlText(String(value)));
  if (typeof content === 'string') {
    domElement.appendChild(document.createTextNode(sanitizeXmlText(content)));
    return;
  }
  for (const child of content) {
    domElement.appendChild(document.createTextNode(`${indent}  `));
    appendElement(document, domElement, child, `${indent}  `);
  }
  if (content.length > 0) domElement.appendChild(document.createTextNode(indent));
}

/** Replaces characters that XML does not allow (XML 1.0 §2.2). */
function sanitizeXmlText(text: string): string {
  return text.replace(/[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd');
}
