import { FitAddon } from '@xterm/addon-fit';
import { Terminal as Screen } from '@xterm/xterm';
import { useEffect, useRef } from 'preact/hooks';
import type { LiveConnection } from './connection.ts';
import type { OpenShell, Terminals } from './shells.ts';

export interface TerminalProps extends OpenShell {
  readonly terminals: Terminals;
  readonly send: LiveConnection['send'];
  readonly isVisible: boolean;
}

/** A terminal that opens a shell in a node on mount and closes it on unmount. */
export function Terminal({ shell, lab, node, terminals, send, isVisible }: TerminalProps) {
  const container = useRef<HTMLDivElement>(null);
  const screen = useRef<Screen>(undefined);

  useEffect(() => {
    if (!container.current) return;
    const terminal = new Screen({
      fontSize: 13,
      scrollback: 5000,
      cursorBlink: false,
      minimumContrastRatio: 4.5,
      fontFamily: getComputedStyle(container.current).getPropertyValue('--mono'),
      theme: { background: '#0d1117', foreground: '#e3e9f0', cursor: '#7fb0ff', selectionBackground: '#3a4653' },
      linkHandler: { activate: () => undefined }, // node output is untrusted, so disable links
    });
    screen.current = terminal;
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(container.current);
    fit.fit();
    const getSize = () => ({ rows: terminal.rows, columns: terminal.cols });
    const unsubscribe = terminals.subscribe(shell, ({ type, text }) => {
      if (type === 'shell') terminal.write(text, () => send({ type: 'shell-ack', shell, length: text.length }));
      else {
        terminal.options.disableStdin = true;
        terminal.write(`\r\n\x1b[2m[${text.replace(/\p{Cc}/gu, ' ')}]\x1b[0m\x1b[?25l`);
      }
    });
    send({ type: 'shell', shell, lab, node, ...getSize() });
    terminal.attachCustomKeyEventHandler(({ key }) => key !== 'F6'); // lets keyboard users leave the terminal
    terminal.onData((text) => send({ type: 'shell-input', shell, text }));
    terminal.onResize(() => send({ type: 'shell-resize', shell, ...getSize() }));
    const observer = new ResizeObserver(() => {
      if (container.current?.offsetParent) fit.fit();
    });
    observer.observe(container.current);
    return () => {
      observer.disconnect();
      unsubscribe();
      send({ type: 'shell-close', shell });
      terminal.dispose();
    };
  }, [shell, lab, node, terminals, send]);
  useEffect(() => {
    if (isVisible) screen.current?.focus();
  }, [isVisible]);

  return <div class="terminal" hidden={!isVisible} ref={container} />;
}
