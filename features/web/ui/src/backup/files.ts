// SPDX-License-Identifier: Apache-2.0
// The dialog that lists and downloads the files inside a point.
import { forSite, messageOf, rpc } from '../api';
import { closeDialog, openDialog } from '../dialog';
import { Child, h, redraw } from '../dom';
import { bytes, moment } from '../format';
import { table } from '../table';
import { Point, PointFile, PointFileChunk, PointFileList } from '../types';
import { button, note, time } from '../widgets';
import { addressOf } from './data';
import { download } from '../csv';

const POLL_MS = 1000;
/** The browser holds a download in memory. */
const DOWNLOAD_BYTES_MAX = 512 << 20;
const FOLDER = 'M2.5 4.5h5l2 2h8v9h-15z', DOWNLOAD = 'M10 3v10M6 9l4 4 4-4M4 16.5h12';

type Part = PointFileList & PointFileChunk;

function symbol(d: string): Child {
  return h('svg.icon', { viewBox: '0 0 20 20', 'aria-hidden': 'true' }, h('path', { d }));
}

function directoriesFirst(a: PointFile, b: PointFile): number {
  return Number(b.type === 'directory') - Number(a.type === 'directory') || a.name.localeCompare(b.name);
}

export function browse(point: Point): void {
  let directory: string[] = [], entries: PointFile[] = [], error = '', saved = '', isBusy = false;
  const id = `files-${Date.now()}`;

  /** Stops when the dialog has been closed. */
  async function read(method: 'backup.files' | 'backup.fetch', path: string[], use: (parts: Part[]) => void): Promise<void> {
    const parts: Part[] = [];
    [isBusy, error, saved] = [true, '', ''];
    redraw();
    try {
      for (let offset: number | undefined = 0; offset !== undefined;) {
        const part: Part = await rpc(method, { ...addressOf(point), path: `/${path.join('/')}`, offset });
        if (part.pending) {
          await new Promise(resolve => setTimeout(resolve, POLL_MS));
        } else {
          parts.push(part);
          offset = part.next;
        }
        if (offset !== undefined && !document.getElementById(id)) return;
      }
      use(parts);
    } catch (failure) {
      error = messageOf(failure);
    }
    isBusy = false;
    redraw();
  }

  const enter = (path: string[]): Promise<void> => read('backup.files', path, parts => {
    [directory, entries] = [path, parts.flatMap(part => part.entries ?? []).sort(directoriesFirst)];
  });
  const save = (name: string): Promise<void> => read('backup.fetch', [...directory, name], parts => {
    download(name, ...parts.map(part => Uint8Array.from(atob(part.data ?? ''), c => c.charCodeAt(0))));
    saved = name;
  });

  function nameCell({ name, type, bytes: size = 0 }: PointFile): Child {
    if (type === 'directory') return button([symbol(FOLDER), name], () => enter([...directory, name]), { disabled: isBusy });
    if (type !== 'file') return name;
    return size > DOWNLOAD_BYTES_MAX ? [name, h('small.detail', {}, forSite('use kedge backup fetch'))]
      : button([symbol(DOWNLOAD), name], () => save(name), { disabled: isBusy, title: 'Download' });
  }

  openDialog(`Files of ${point.vm}`, () => h('form.files', { id },
    h('h2', {}, `Files of ${point.vm}, ${moment(point.time)}`),
    h('nav', { 'aria-label': 'Path' }, ['File systems', ...directory].map((name, i) =>
      [i > 0 && '/', button(name, () => enter(directory.slice(0, i)), { disabled: isBusy })])),
    error && note('bad', error),
    saved && note('good', `Downloaded ${saved}.`),
    isBusy && note('busy', 'Reading… The first request can take a minute.'),
    table({
      id: `files ${directory.join('/')}`, rows: entries, key: entry => entry.name, hasFilter: entries.length > 10, empty: isBusy ? '' : 'No files.',
      columns: [
        { title: 'Name', cell: nameCell, value: entry => entry.name, class: 'text' },
        { title: 'Size', cell: entry => entry.type === 'file' ? bytes(entry.bytes ?? 0) : entry.filesystem ?? entry.type },
        { title: 'Modified', cell: entry => entry.modified && time(entry.modified), class: 'wide' },
      ],
    }),
    h('div.actions', {}, button('Up', () => enter(directory.slice(0, -1)), { disabled: isBusy || directory.length === 0 }),
      button('Close', closeDialog))));
  void enter([]);
}
