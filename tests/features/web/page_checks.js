// SPDX-License-Identifier: Apache-2.0
// What test_ui_truth.py asks of the page that is shown. Each check returns its findings.
/* global window, document, getComputedStyle, innerWidth, KeyboardEvent, Event, setTimeout */
const visible = selector => [...document.querySelectorAll(selector)].filter(element => element.checkVisibility());
const excerpt = element => element.textContent.trim().slice(0, 100);
const pause = () => new Promise(resolve => setTimeout(resolve));

/** The scope of a state: its row, its node's card, or else the page's heading. */
function isAbout(state, names) {
  const subject = state.closest('tr')?.querySelector('td:not(.select)') ?? state.closest('[data-node]')?.querySelector('h3')
    ?? state.closest('.heading')?.querySelector('h1');
  return names.includes(subject?.textContent.split(' ')[0]);
}

window.checks = {
  links: () => [...document.querySelectorAll(':is(nav, main) a[href^="#/"]')].map(link => link.hash.slice(2)),

  emptyLists: () => visible('main .empty').map(excerpt).filter(text => /^(No |There are no )/.test(text)),

  /** Without `dead`, nothing may be green. Otherwise neither the cluster, nor these objects, nor a count of all nodes. */
  greenStates: dead => visible('.state.good')
    .filter(state => !dead || state.closest('.topbar, .verdict') || isAbout(state, dead)
      || (dead.includes('n3') && /3 of 3|n3/.test(state.textContent)))
    .map(state => `green: ${excerpt(state.closest('tr') ?? state)}`),

  /** A bar of links, a text and a console scroll on purpose. */
  cutOff: () => [
    ...document.documentElement.scrollWidth > innerWidth ? ['the page is too wide'] : [],
    ...visible('main *').filter(element => !element.closest('nav, pre, svg, select, textarea, input, .hidden, .meter, .display')).filter(element => {
      const clips = getComputedStyle(element).overflow !== 'visible', card = element.parentElement.closest('.card');
      return (clips && (element.scrollWidth > element.clientWidth + 1 || element.scrollHeight > element.clientHeight + 1))
        || element.getBoundingClientRect().right > (card?.getBoundingClientRect().right ?? innerWidth) + 1;
    }).slice(0, 1).map(element => `cut off: ${element.tagName} ${excerpt(element)}`),
  ],

  rawValues: () => visible('main :is(td, dd, p, li, .note)').filter(element => !element.querySelector('code, pre, td, dd, p, li') && !element.matches('.help'))
    .flatMap(element => element.textContent.match(/\d\dT\d\d:[\d:.]+Z|\b(image:|file )[\da-f]{8}|\bundefined\b|\bNaN\b|\[object /g) ?? [])
    .map(text => `raw: ${text}`),

  /** `ignored` matches the labels of further controls that remedy nothing. */
  bareCommands: ignored => [...document.querySelectorAll('.remedy')]
    .filter(remedy => /\bkedge [a-z-]/.test(remedy.textContent))
    .filter(remedy => [...remedy.querySelectorAll('a, button')].every(control => new RegExp(`^(Copy|Silence|Unsilence|${ignored})$`).test(control.textContent)))
    .map(remedy => remedy.closest('[data-code]')?.dataset.code ?? excerpt(remedy)),

  actions: () => [...document.querySelectorAll('main .heading > .actions button:not([aria-expanded], [aria-pressed])')].map(excerpt),

  async search(phrase) {
    if (!document.querySelector('.search')) document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true }));
    await pause();
    Object.assign(document.querySelector('.search input'), { value: phrase }).dispatchEvent(new Event('input'));
    await pause();
    return [...document.querySelectorAll('.search li')].map(result => result.firstChild.textContent);
  },
};
