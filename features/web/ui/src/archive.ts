// SPDX-License-Identifier: Apache-2.0
// Joins the files of a VM into one tar archive for an upload. The archive refers to the files, and copies none.
const BLOCK = 512;

function header(name: string, size: number, type: string): ArrayBuffer {
  const ret = new ArrayBuffer(BLOCK), block = new Uint8Array(ret);
  const put = (at: number, text: string) => new TextEncoder().encodeInto(text, block.subarray(at));
  put(0, name);
  put(100, '0000600');
  block[124] = 0x80; // a binary size, because the octal one ends at 8 GiB
  new DataView(ret).setBigUint64(128, BigInt(size));
  put(148, `        ${type}`);
  put(257, 'ustar  ');
  put(148, `${block.reduce((sum, byte) => sum + byte).toString(8).padStart(6, '0')}\0`);
  return ret;
}

function member(name: string, content: Blob, type: string): BlobPart[] {
  return [header(name, content.size, type), content, new ArrayBuffer((BLOCK - content.size % BLOCK) % BLOCK)];
}

/** Each name has a member of its own, which GNU tar defines for long ones. */
export function archive(files: File[], name: string): File {
  const members = files.flatMap(file => [...member('././@LongLink', new Blob([`${file.name}\0`]), 'L'), ...member('file', file, '0')]);
  return new File([...members, new ArrayBuffer(2 * BLOCK)], name);
}
