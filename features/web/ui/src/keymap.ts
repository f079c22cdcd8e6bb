// SPDX-License-Identifier: Apache-2.0
// The keys that type a character in a guest. The guest translates keys by its own layout, which the UI cannot see.

/** A key, with the character that it has in the US layout. `modifier` is held meanwhile. */
export interface Stroke { code: string; us: string; modifier?: 'Shift' | 'AltGr' }

const codes = (prefix: string, names: string): string[] => [...names].map(name => prefix + name);
/** The keys that differ between layouts, row by row. */
const CODES = [
  'Backquote', ...codes('Digit', '1234567890'), 'Minus', 'Equal', ...codes('Key', 'QWERTYUIOP'), 'BracketLeft', 'BracketRight',
  ...codes('Key', 'ASDFGHJKL'), 'Semicolon', 'Quote', 'Backslash', 'IntlBackslash', ...codes('Key', 'ZXCVBNM'), 'Comma', 'Period', 'Slash',
];
const COMMON: Record<string, string> = { ' ': 'Space', '\n': 'Enter', '\t': 'Tab' };

/** For each of CODES: its character alone, with Shift, and with AltGr. A space is none, and a combining accent is a dead key. */
type Layout = [plain: string, shifted: string, withAltGr: string];

const US: Layout = [
  '`1234567890-=qwertyuiop[]asdfghjkl;\'\\ zxcvbnm,./',
  '~!@#$%^&*()_+QWERTYUIOP{}ASDFGHJKL:"| ZXCVBNM<>?', '',
];
const FRENCH: Layout = [
  '²&é"\'(-è_çà)=azertyuiop\u0302$qsdfghjklmù*<wxcvbn,;:!',
  ' 1234567890°+AZERTYUIOP\u0308£QSDFGHJKLM%µ>WXCVBN?./§',
  '  ~#{[|`\\^@]}  €',
];

export const LAYOUTS: Record<string, Layout> = {
  'English (US)': US,
  German: [
    '\u03021234567890ß\u0301qwertzuiopü+asdfghjklöä#<yxcvbnm,.-',
    '°!"§$%&/()=?\u0300QWERTZUIOPÜ*ASDFGHJKLÖÄ\'>YXCVBNM;:_',
    '  ²³   {[]}\\ @ €        ~            |      µ',
  ],
  French: FRENCH,
  'French (Windows)': [FRENCH[0], FRENCH[1], FRENCH[2].replace('~', '\u0303').replace('`', '\u0300')],
};

/** What a dead key types before the space bar. */
const ACCENTS: Record<string, string> = { '^': '\u0302', '`': '\u0300', '~': '\u0303' };

function strokeOf(character: string, layout: Layout): Stroke | undefined {
  const code = COMMON[character];
  if (code) return { code, us: character };
  const level = layout.findIndex(characters => characters.includes(character)), at = layout[level]?.indexOf(character) ?? -1;
  return at < 0 ? undefined : { code: CODES[at] ?? '', us: US[level === 1 ? 1 : 0][at]?.trim() || '<', modifier: ([undefined, 'Shift', 'AltGr'] as const)[level] };
}

/** The characters to press for `character`: itself, or a dead key and what follows it. */
function spell(character: string, layout: Layout): string[] {
  const [base = '', accent = ''] = character.normalize('NFD');
  if (/\p{M}/u.test(character)) return [];
  if (strokeOf(character, layout)) return [character];
  if (ACCENTS[character]) return [ACCENTS[character] ?? '', ' '];
  return /[aeiou]/i.test(base) && character.normalize('NFD').length === 2 && accent !== ACCENTS['~'] ? [accent, base] : [];
}

/** Throws before anything is typed if the layout lacks a character. */
export function strokesOf(text: string, name: string): Stroke[] {
  const layout = LAYOUTS[name] ?? US;
  return [...text.normalize('NFC')].flatMap(character => {
    const strokes = spell(character, layout).map(part => strokeOf(part, layout));
    if (strokes.length === 0 || strokes.includes(undefined)) throw new Error(`The layout ${name} has no key for “${character}”. Nothing was typed.`);
    return strokes as Stroke[];
  });
}
