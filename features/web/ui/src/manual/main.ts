// SPDX-License-Identifier: Apache-2.0
// The script of the manual's pages: the theme and the search.
import { Child, h, redraw, render } from '../dom';
import { setTheme } from '../preferences';
import { findSections, Index, loadIndex } from './search';

const RESULTS_MAX = 12;

// Only the standalone site has loaded the index already.
let text = '', index = (window as { manualIndex?: Index }).manualIndex, hasFailed = false;

function load(): void {
  if (!index) loadIndex().then(loaded => index = loaded, () => hasFailed = true).finally(redraw);
}

function view(): Child {
  const matches = findSections(index ?? [], text, RESULTS_MAX);
  return [
    h('input', {
      type: 'search', name: 'search', placeholder: 'Search', 'aria-label': 'Search the manual', value: text, autocomplete: 'off',
      onfocus: load, oninput: event => text = event.target.value,
      onkeydown: event => event.key === 'Enter' && root?.querySelector('a')?.click(),
    }),
    text.trim() && h('ul', { onclick: () => void setTimeout(clear) },
      matches.map(({ address, heading, page }) => h('li', {}, h('a', { href: address }, heading, heading !== page && h('span.soft', {}, page)))),
      matches.length === 0 && h('li.soft', {}, index ? 'Nothing matches.' : hasFailed ? 'The node did not respond.' : 'Loading…')),
  ];
}

function clear(): void {
  text = '';
  redraw();
}

const root = document.querySelector('[role=search]');
setTheme();
if (root) render(root, view);
