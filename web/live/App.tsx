import { useCallback, useEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { PageMessage } from '../../src/live/data.ts';
import { Logo } from '../components/Logo.tsx';
import { connect, type LiveConnection } from './connection.ts';
import { Dock } from './Dock.tsx';
import { download } from './download.ts';
import { learn } from './known.ts';
import { LabList } from './LabList.tsx';
import { LiveLab } from './LiveLab.tsx';
import type { PageActions } from './page-props.ts';
import { type OpenShell, Terminals } from './shells.ts';

/** Parses the URL fragment `#TOKEN/LAB`. */
function addressed(): { readonly token: string; readonly lab: string | undefined } {
  const [token = '', lab] = location.hash.slice(1).split('/');
  return { token, lab: lab === undefined || lab === '' ? undefined : decodeURIComponent(lab) };
}

/** The live page: a list of running labs and the current state of the selected one. */
export function App() {
  const [{ token, lab }, setAddressed] = useState(addressed);
  const [known, tell] = useReducer(learn, {});
  const [there, setThere] = useState<boolean>();
  const connection = useRef<LiveConnection>(undefined);
  const [terminals] = useState(() => new Terminals());
  const [shells, setShells] = useState<readonly OpenShell[]>([]);
  const opened = useRef(0);

  useEffect(() => {
    const changed = () => setAddressed(addressed());
    addEventListener('hashchange', changed);
    return () => removeEventListener('hashchange', changed);
  }, []);
  useEffect(() => {
    const hear = (message: PageMessage) => {
      if ('shell' in message) terminals.tell(message);
      else if (message.type === 'go') location.hash = `${token}/${message.lab}`;
      else tell(message);
    };
    const changed = (is: boolean) => {
      setThere(is);
      if (!is) terminals.lost();
    };
    connection.current = connect(token, hear, changed);
    return () => connection.current?.close();
  }, [token, terminals]);
  useEffect(() => {
    document.title = `${lab ?? 'Labs'} – lvslab`;
    if (lab === undefined || !there) return;
    tell({ type: 'choose', lab });
    connection.current?.ask({ type: 'watch', lab });
  }, [lab, there]);

  const trouble =
    there === false ? 'disconnected: check that `lab ui` is running and that this URL is correct' : known.labs?.trouble;
  const ask = useCallback<LiveConnection['ask']>((request) => connection.current?.ask(request) ?? -1, []);
  const page: PageActions = {
    ask,
    download: (path, name) => void download(token, path, name, tell),
    openShell: (node) => lab !== undefined && setShells([...shells, { shell: ++opened.current, lab, node }]),
    closeFile: () => lab !== undefined && tell({ type: 'close-file', lab }),
  };
  return (
    <>
      <header class="top">
        <a class="brand" href={`#${token}`}>
          <Logo /> lvslab <span class="muted">live</span>
        </a>
        <span
          class={trouble === undefined && known.said?.ok !== false ? 'live-status muted' : 'live-status bad'}
          role="status"
        >
          {trouble ?? known.said?.text ?? (there ? 'connected' : 'connecting')}
        </span>
      </header>
      <div class="frame frame-several">
        <LabList labs={known.labs?.labs ?? []} known={known.labs?.known ?? []} current={lab} token={token} ask={ask} />
        <main id="main">
          {lab !== undefined && known.lab?.name === lab ? (
            <LiveLab key={lab} lab={known.lab} known={known.labs?.known.includes(lab) ?? false} page={page} />
          ) : (
            <section>
              <h1>Labs</h1>
              <p class="muted">Select a running lab, or start one.</p>
            </section>
          )}
        </main>
      </div>
      {shells.length > 0 && (
        <Dock
          shells={shells}
          terminals={terminals}
          ask={ask}
          close={(shell) => setShells(shells.filter((s) => s.shell !== shell))}
        />
      )}
    </>
  );
}
