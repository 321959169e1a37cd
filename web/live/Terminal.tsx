import { FitAddon } from '@xterm/addon-fit';
import { Terminal as Screen } from '@xterm/xterm';
import { useEffect, useRef } from 'preact/hooks';
import type { LiveConnection } from './connection.ts';
import type { OpenShell, Terminals } from './shells.ts';

export interface TerminalProps extends OpenShell {
  readonly terminals: Terminals;
  readonly ask: LiveConnection['ask'];
  readonly seen: boolean;
}

/** A terminal that opens a shell in a node on mount and closes it on unmount. */
export function Terminal({ shell, lab, node, terminals, ask, seen }: TerminalProps) {
  const place = useRef<HTMLDivElement>(null);
  const screen = useRef<Screen>(undefined);

  useEffect(() => {
    if (!place.current) return;
    const terminal = new Screen({
      ...{ fontSize: 13, scrollback: 5000, cursorBlink: false, minimumContrastRatio: 4.5 },
      fontFamily: getComputedStyle(place.current).getPropertyValue('--mono'),
      theme: { background: '#0d1117', foreground: '#e3e9f0', cursor: '#7fb0ff', selectionBackground: '#3a4653' },
      linkHandler: { activate: () => undefined }, // node output is untrusted, so disable links
    });
    screen.current = terminal;
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(place.current);
    fit.fit();
    const size = () => ({ rows: terminal.rows, columns: terminal.cols });
    const leave = terminals.join(shell, ({ type, text }) => {
      if (type === 'shell') terminal.write(text, () => ask({ type: 'shell-drawn', shell, length: text.length }));
      else {
        terminal.options.disableStdin = true;
        terminal.write(`\r\n\x1b[2m[${text.replace(/\p{Cc}/gu, ' ')}]\x1b[0m\x1b[?25l`);
      }
    });
    ask({ type: 'shell', shell, lab, node, ...size() });
    terminal.attachCustomKeyEventHandler(({ key }) => key !== 'F6'); // lets keyboard users leave the terminal
    terminal.onData((text) => ask({ type: 'shell-keys', shell, text }));
    terminal.onResize(() => ask({ type: 'shell-size', shell, ...size() }));
    const observer = new ResizeObserver(() => {
      if (place.current?.offsetParent) fit.fit();
    });
    observer.observe(place.current);
    return () => {
      observer.disconnect();
      leave();
      ask({ type: 'shell-close', shell });
      terminal.dispose();
    };
  }, [shell, lab, node, terminals, ask]);
  useEffect(() => {
    if (seen) screen.current?.focus();
  }, [seen]);

  return <div class="terminal" hidden={!seen} ref={place} />;
}
