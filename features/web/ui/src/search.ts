// SPDX-License-Identifier: Apache-2.0
// Finds tasks, pages, objects of every kind, and sections of the manual.
import { canWrite } from './actions';
import { canRecallChecklist, recallChecklist } from './checklist';
import { closeDialog, openDialog } from './dialog';
import { h } from './dom';
import { words } from './format';
import { askForBundle } from './help';
import { findSections, loadIndex } from './manual/search';
import { pagesOf, sections } from './navigation';
import { definitions, namesOf, query } from './query';
import { go, href, pageOf } from './route';
import { objectActions, pageActions, Result } from './search-actions';
import { canRead, state } from './state';
import { offeredTasks } from './tasks';
import { Labels } from './types';
import { empty, labelText, soft } from './widgets';

const RESULTS_MAX = 12;
/** So many of them are kept for the manual. */
const SECTIONS_MIN = 4;

const VM_TABS: [tab: string, label: string, keywords: string][] = [
  ['screen', 'Console', 'screen vnc serial'], ['hardware', 'Hardware', 'add grow resize disk memory cpu nic cd-rom cdrom iso eject boot'],
  ['firewall', 'Firewall', 'open port rule'], ['backups', 'Snapshots and backups', 'rollback restore'],
  ['', 'Summary', 'migrate shutdown timeout notes description label tag boot order placement pin'],
];

function objects(): Result[] {
  const { vms = [], nodes = [], volumes = [] } = state.status ?? {};
  const result = (kind: string, name: string, keywords = '', condition = ''): Result =>
    ({ name, keywords, detail: words(kind) + (condition && `, ${condition}`), target: pageOf(kind, name) });
  const others = state.kinds.filter(kind => canRead(kind) && !['vm', 'volume', 'network'].includes(kind.kind));
  return [
    ...vms.map(vm => result('vm', vm.name, `${vm.description ?? ''} ${vm.answers_at ?? ''} ${labelText(vm.labels)}`, vm.state)),
    ...nodes.map(node => result('node', node.name, node.address, node.state)),
    ...['image', 'network'].flatMap(kind => namesOf(kind).map(name => result(kind, name))),
    ...others.flatMap(kind => (definitions(kind) ?? [])
      .map(({ name, spec }) => result(kind.kind, name, `${spec.description ?? ''} ${labelText(spec.labels as Labels)}`))),
    ...volumes.map(volume => result('volume', volume.name, volume.description ?? '')),
  ];
}

/** Only the tabs that a term asks for: a VM's name alone finds just the VM. */
function vmTabs(terms: string[]): Result[] {
  const isWanted = (text: string): boolean => terms.some(term => term.length > 2 && ` ${text.toLowerCase()}`.includes(` ${term}`));
  return VM_TABS.filter(([tab, label, keywords]) => isWanted(`${label} ${keywords}`) && (tab !== 'screen' || canWrite('vm')))
    .flatMap(([tab, label, keywords]) => namesOf('vm').map(vm => ({ name: `${label} of ${vm}`, detail: 'VM', keywords, target: pageOf('vm', vm, tab) })));
}

function openInTab(address: string): () => unknown {
  return () => window.open(address, '_blank', 'noopener');
}

function manualSections(phrase: string): Result[] {
  const index = phrase.length > 2 && query('manual', 3600e3, loadIndex, 0).data;
  return findSections(index || [], phrase, RESULTS_MAX).map(({ address, heading, page }) =>
    ({ name: heading, detail: heading === page ? 'manual' : `manual: ${page}`, keywords: '', target: openInTab(address) }));
}

function find(text: string): Result[] {
  const phrase = text.trim().toLowerCase(), terms = phrase.split(/\s+/);
  const all: Result[] = [
    ...offeredTasks().map(task => ({ name: task.title, detail: 'task', keywords: task.keywords, target: () => task.open() })),
    ...sections().flatMap(section => pagesOf(section).map(([segment, name, keywords = '']) =>
      ({ name, detail: name === section.label ? 'page' : `page in ${section.label}`, keywords: `${segment} ${keywords}`, target: href(segment) }))),
    { name: 'Manual', detail: 'help', keywords: 'documentation guide', target: openInTab('manual.html') },
    { name: 'Download a support bundle', detail: 'task', keywords: 'help diagnostics logs bug report', target: askForBundle },
    ...canRecallChecklist() ? [{ name: 'Show first steps', detail: 'task', keywords: 'checklist', target: recallChecklist }] : [],
    ...phrase ? [...objects(), ...objectActions(terms), ...vmTabs(terms), ...pageActions()] : [],
  ];
  const rank = ({ name, keywords }: Result): number => {
    const lower = name.toLowerCase(), whole = `${lower} ${keywords}`.split(/[\s:]+/);
    return [lower === phrase, lower.startsWith(phrase), terms.every(term => whole.includes(term)), terms.every(term => lower.includes(term)), true].indexOf(true);
  };
  const inManual = manualSections(phrase);
  const own = all.filter(({ name, detail, keywords }) => terms.every(term => `${name} ${detail} ${keywords}`.toLowerCase().includes(term)))
    .sort((a, b) => rank(a) - rank(b)).slice(0, RESULTS_MAX - Math.min(SECTIONS_MIN, inManual.length));
  return [...own, ...inManual].slice(0, RESULTS_MAX);
}

function open(result: Result | undefined): void {
  if (!result) return;
  closeDialog();
  if (typeof result.target === 'string') go(result.target);
  else result.target();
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
        placeholder: 'A name, an address, a task or a topic', 'aria-label': 'Search', role: 'combobox', 'aria-expanded': 'true',
        'aria-controls': 'results', 'aria-activedescendant': results.length > 0 && `result-${chosen}`, autocomplete: 'off', autocapitalize: 'off',
        oninput: event => [text, chosen] = [event.target.value, 0],
      }),
      h('ul', { id: 'results', role: 'listbox', 'aria-label': 'Results' }, results.map((result, i) =>
        h('li', { id: `result-${i}`, role: 'option', 'aria-selected': String(i === chosen), onclick: () => open(result) },
          result.name, soft(result.detail)))),
      results.length === 0 && empty('Nothing matches.'));
  });
}
