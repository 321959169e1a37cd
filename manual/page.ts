/** In navigation order. */
export const MANUAL_SECTIONS = [
  'Start',
  'Guides',
  'Forwarding modes',
  'Schedulers',
  'Faults',
  'Checks',
  'Labs',
  'Documents',
  'Reference',
  'About lvslab',
] as const;

/** A manual page. All pages share one folder, so links also work without a web server. */
export interface ManualPage {
  /** File name without `.html`. */
  readonly name: string;
  readonly title: string;
  readonly section: (typeof MANUAL_SECTIONS)[number];
  /** The HTML below the title. */
  readonly body: string;
}

export function escapeHtml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}

export function getCheckPageName(id: string): string {
  return `check-${id.replaceAll('.', '-')}`;
}
