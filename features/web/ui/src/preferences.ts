// SPDX-License-Identifier: Apache-2.0
// Choices that this browser remembers. If it refuses storage, they last until the page is loaded again.
const chosen = new Map<string, string>();

function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}

export function preference(name: string): string | undefined {
  return storage()?.getItem(`kedge.${name}`) ?? chosen.get(name); // another tab may have changed it
}

export function setPreference(name: string, value: string): void {
  chosen.set(name, value);
  storage()?.setItem(`kedge.${name}`, value);
}

export function setTheme(theme = preference('theme') ?? 'auto'): void {
  document.documentElement.dataset.theme = theme;
  setPreference('theme', theme);
}
