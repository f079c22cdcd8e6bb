// SPDX-License-Identifier: Apache-2.0
// Recognizes a file on the user's computer, and sends it to the cluster.
import { ApiError, messageOf, path, upload, withField } from './api';
import { progress } from './jobs';
import { Json } from './types';
import { badge } from './widgets';
import { Work } from './wizards/work';

const SECTOR = 512;

/** A node converts a foreign disk. */
export type Format = 'disk' | 'foreign' | 'iso' | 'ova' | 'descriptor';

/** `size` is that of the disk inside, or 0 if it is not known. */
export interface Chosen { file: File; format: Format; size: number }

const MAGICS: [format: Format, offset: number, text: string][] = [
  ['foreign', 0, 'KDMV'], ['foreign', 0, 'vhdxfile'], ['foreign', 0, 'conectix'], ['foreign', -SECTOR, 'conectix'], ['foreign', 0, '<<< '],
  ['descriptor', 0, '# Disk Descriptor'], ['ova', 257, 'ustar'], ['ova', 0, 'VMA\0'], ['iso', 32769, 'CD001'], ['iso', 32769, 'BEA01'],
];

/** Why a file cannot become an image. */
export const NO_IMAGE: Partial<Record<Format, string>> = {
  ova: 'This file is an archive of a whole VM, such as an OVA. An admin can import it with “Import OVA”, or with kedge import.',
  descriptor: 'This VMDK only describes a disk. Choose the file that ends in -flat.vmdk, or, for a split disk, use kedge import.',
};

async function virtualSize(file: File): Promise<number> {
  const head = new DataView(await file.slice(0, SECTOR).arrayBuffer()), magic = await file.slice(0, 3).text();
  if (head.byteLength < SECTOR) return 0;
  return magic === 'KDM' ? Number(head.getBigUint64(12, true)) * SECTOR : magic === 'QFI' ? Number(head.getBigUint64(24)) : 0;
}

export async function examine(file: File): Promise<Chosen> {
  const found = await Promise.all(MAGICS.map(async ([, offset, text]) => await file.slice(offset, offset + text.length).text() === text));
  const format = MAGICS[found.indexOf(true)]?.[0] ?? (/\.vma\.\w+$/i.test(file.name) ? 'ova' : 'disk');
  return { file, format, size: await virtualSize(file) || (format === 'disk' ? file.size : 0) };
}

/** An ISO keeps its suffix, which tells it from a disk. */
export function nameOfFile(file: File | undefined): string {
  return (file?.name ?? '').replace(/(-flat)?\.(qcow2|img|raw|vmdk|vhdx?|vdi|ova|ovf|vmx|conf|xml|tar|vma(\.\w+)?)$/i, '').replace(/[^\w.-]+/g, '-').replace(/^(.{59}).*?(\.iso)?$/i, '$1$2');
}

async function send(method: string, url: string, file: File, work: Work): Promise<string> {
  work.begin(`Uploading ${file.name}`);
  work.report(progress(0, file.size));
  const response = await upload(method, url, file, work.allowStop(), sent => {
    if (sent === file.size) work.abort = undefined; // the node completes it anyway
    work.report(sent < file.size ? progress(sent, file.size) : badge('busy', 'checking and storing'));
  });
  if (!response) throw new Error('The upload was stopped.');
  return String(response.digest);
}

/** Resolves to the file's SHA-256. A job must use the file soon, or it expires. */
export function uploadFile(file: File, work: Work): Promise<string> {
  return send('POST', path('files'), file, work);
}

/** For the failure of a job that has consumed an upload. */
export function withAdvice(work: Work): (error: unknown) => never {
  return error => {
    if (error instanceof ApiError || work.abort?.signal.aborted) throw error;
    throw new Error(`The conversion failed: ${messageOf(error)}. Nothing was kept. If the file is at fault, export or download it again; then repeat the upload.`);
  };
}

/** Errors about the file or the name have the field `file` or `upload`. */
export async function uploadImage(name: string, { file, format }: Chosen, project: Json, work: Work): Promise<void> {
  const located = withField({ invalid: 'file', exists: 'upload' });
  if (format !== 'foreign') {
    await send('PUT', path('images', name) + (typeof project === 'string' ? `?${new URLSearchParams({ project })}` : ''), file, work).catch(located);
    return;
  }
  const digest = await uploadFile(file, work);
  work.begin(`Converting ${file.name}`);
  await work.runJob('image.convert', { name, digest, project }).catch(withAdvice(work)).catch(located);
}
