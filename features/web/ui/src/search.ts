// SPDX-License-Identifier: Apache-2.0
// Jumps to a page or an object by name.
import { closeDialog, openDialog } from './dialog';
import { h } from './dom';
import { navigation, SUBPAGES } from './pages';
import { go, href, pageOf } from './route';
import { state } from './state';
import { empty, labelText, soft } from './widgets';

const RESULTS_MAX = 10;

interface Result { name: string; detail: string; keywords?: string; address: string }

function find(text: string): Result[] {
  const { vms = [], nodes = [], volumes = [] } = state.status ?? {};
  const term = text.trim().toLowerCase();
  const all: Result[] = [
    ...vms.map(vm => ({
      name: vm.name, detail: `VM, ${vm.state}`, address: pageOf('vm', vm.name),
      keywords: `${vm.description ?? ''} ${vm.answers_at ?? ''} ${labelText(vm.labels)}`,
    })),
    ...nodes.map(node => ({ name: node.name, detail: `node, ${node.state}`, keywords: node.address, address: pageOf('node', node.name) })),
    ...volumes.map(volume => ({ name: volume.name, detail: 'volume', address: pageOf('volume', volume.name) })),
    ...[...navigation().flatMap(([, entries]) => entries), ...SUBPAGES].map(([segment, name]) => ({ name, detail: 'page', address: href(segment) })),
  ];
  const rank = ({ name }: Result): number => name.toLowerCase() === term ? 0 : name.toLowerCase().startsWith(term) ? 1 : 2;
  return all.filter(result => `${result.name} ${result.keywords ?? ''}`.toLowerCase().includes(term))
    .sort((a, b) => rank(a) - rank(b)).slice(0, RESULTS_MAX);
}

function open(result: Result | undefined): void {
  if (!result) return;
  closeDialog();
  go(result.address);
}

export function openSearch(): void {
  let text = '', chosen = 0;
  const onkeydown = (event: KeyboardEvent): void => {
    const results = find(text), step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step || event.key === 'Enter') event.preventDefault();
    if (step) chosen = Math.max(0, Math.min(results.length - 1, chosen + step));
    if (event.key === 'Enter') open(results[chosen]);
  };
  openDialog('Search', () => {
    const results = find(text);
    return h('div.search', { onkeydown },
      h('input', {
        placeholder: 'Name, address or label', 'aria-label': 'Search', role: 'combobox', 'aria-expanded': 'true',
        'aria-controls': 'results', 'aria-activedescendant': `result-${chosen}`, autocomplete: 'off', autocapitalize: 'off',
        oninput: event => [text, chosen] = [event.target.value, 0],
      }),
      h('ul', { id: 'results', role: 'listbox' }, results.map((result, i) =>
        h('li', { id: `result-${i}`, role: 'option', 'aria-selected': String(i === chosen), onclick: () => open(result) },
          result.name, soft(result.detail)))),
      results.length === 0 && empty('Nothing matches.'));
  });
}
