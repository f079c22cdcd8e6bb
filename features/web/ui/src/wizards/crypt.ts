// SPDX-License-Identifier: Apache-2.0
// Hashes a password for a guest's /etc/shadow: the "$6$" scheme of crypt(5), on the browser's SHA-512.
const ALPHABET = './0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const ROUNDS = 5000; // implied by a hash that does not state them
const SALT_BYTES = 16;

type Bytes = number[];

async function digest(...parts: Bytes[]): Promise<Bytes> {
  return [...new Uint8Array(await crypto.subtle.digest('SHA-512', Uint8Array.from(parts.flat())))];
}

function repeated(bytes: Bytes, length: number): Bytes {
  return Array.from({ length }, (_, i) => bytes[i % bytes.length]!);
}

/** Group i has the bytes i, i + 21 and i + 42, rotated by i. Its lowest six bits come first. */
function encode(hash: Bytes): string {
  const digits = (value: number, length: number): string => Array.from({ length }, (_, i) => ALPHABET[value >> 6 * i & 63]).join('');
  const group = (i: number): number => [0, 1, 2].reduce((value, k) => value << 8 | hash[i + 21 * ((i + k) % 3)]!, 0);
  return Array.from({ length: 21 }, (_, i) => digits(group(i), 4)).join('') + digits(hash[63]!, 2);
}

export async function hashPassword(password: string): Promise<string> {
  const key = [...new TextEncoder().encode(password)];
  const salt = [...crypto.getRandomValues(new Uint8Array(SALT_BYTES))].map(byte => ALPHABET.charCodeAt(byte & 63));
  const alternate = await digest(key, salt, key);
  const lengthBits = [...key.length.toString(2)].reverse().map(bit => bit === '1' ? alternate : key);
  let hash = await digest(key, salt, repeated(alternate, key.length), ...lengthBits);
  const p = repeated(await digest(repeated(key, key.length ** 2)), key.length);
  const s = repeated(await digest(repeated(salt, SALT_BYTES * (16 + hash[0]!))), SALT_BYTES);
  for (let i = 0; i < ROUNDS; i++) hash = await digest(i % 2 ? p : hash, i % 3 ? s : [], i % 7 ? p : [], i % 2 ? hash : p);
  return `$6$${String.fromCharCode(...salt)}$${encode(hash)}`;
}
