import { useCallback, useEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { PageMessage } from '../../src/app/live/messages.ts';
import { Logo } from '../components/Logo.tsx';
import { connectToLiveServer, type LiveConnection } from './connection.ts';
import { LiveLab } from './LiveLab.tsx';
import { StartPage } from './StartPage.tsx';
import { reducePageState } from './state.ts';

/** Parses the URL fragment `#TOKEN/LAB`. */
function parseLocation(): { readonly token: string; readonly lab: string | undefined } {
  const [token = '', lab] = location.hash.slice(1).split('/');
  return { token, lab: lab === undefined || lab === '' ? undefined : decodeURIComponent(lab) };
}

/** The live page: the list of labs, or the current state of the selected one. */
export function LiveApp() {
  const [{ token, lab }, setLocation] = useState(parseLocation);
  const [state, dispatch] = useReducer(reducePageState, {});
  const [isConnected, setConnected] = useState<boolean>();
  const connection = useRef<LiveConnection>(undefined);

  useEffect(() => {
    const onHashChange = () => setLocation(parseLocation());
    addEventListener('hashchange', onHashChange);
    return () => removeEventListener('hashchange', onHashChange);
  }, []);
  useEffect(() => {
    const onMessage = (message: PageMessage) => {
      if (message.type === 'navigate') location.hash = `${token}/${message.lab}`;
      else dispatch(message);
    };
    connection.current = connectToLiveServer(token, onMessage, setConnected);
    return () => connection.current?.close();
  }, [token]);
  useEffect(() => {
    document.title = `${lab ?? 'Labs'} – lvslab`;
    if (lab === undefined || !isConnected) return;
    dispatch({ type: 'select', lab });
    connection.current?.send({ type: 'watch', lab });
  }, [lab, isConnected]);

  const error =
    isConnected === false
      ? 'disconnected: check that `lab ui` is running and that this URL is correct'
      : state.labs?.problem;
  const send = useCallback<LiveConnection['send']>((request) => connection.current?.send(request), []);
  const available = state.labs?.available ?? [];
  return (
    <>
      <header class="top">
        <a class="brand" href={`#${token}`}>
          <Logo /> lvslab <span class="muted">live</span>
        </a>
        {lab !== undefined && <a href={`#${token}`}>All labs</a>}
        <span
          class={error === undefined && state.lastResult?.ok !== false ? 'live-status muted' : 'live-status bad'}
          role="status"
        >
          {error ?? state.lastResult?.text ?? (isConnected ? 'connected' : 'connecting')}
        </span>
      </header>
      <main id="main">
        {lab === undefined && (
          <StartPage deployed={state.labs?.labs ?? []} available={available} token={token} send={send} />
        )}
        {lab !== undefined && state.lab?.name === lab && (
          <LiveLab key={lab} lab={state.lab} hasLabFile={available.some(({ name }) => name === lab)} send={send} />
        )}
      </main>
    </>
  );
}
