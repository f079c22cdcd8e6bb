// SPDX-License-Identifier: Apache-2.0
// Images with their uploads and downloads, and background jobs.
import { canWrite, deleteButton, parameterForm } from '../actions';
import { messageOf, rpc, site } from '../api';
import { ask, toast } from '../dialog';
import { Child, h } from '../dom';
import { bytes, capitalize } from '../format';
import { isSilent } from '../health';
import { isIso } from '../images';
import { jobTable } from '../jobs';
import { images, jobs, namesOf } from '../query';
import { Page } from '../route';
import { hasRole, invalidate } from '../state';
import { projectColumns, table } from '../table';
import { taskButton } from '../tasks';
import { Image, Json } from '../types';
import { Chosen, examine, nameOfFile, NO_IMAGE, uploadImage } from '../upload';
import { badge, button, card, changeButton, heading, joined, link, loaded, time } from '../widgets';
import { Work } from '../wizards/work';

interface Upload { name: string; work: Work }

const PROJECT = { name: 'project', type: 'string', description: 'the project that owns the image' };
const PROJECT_FIELD = { project: { 'x-kedge-computed': true } };

/** Uploads continue while other pages are shown. */
export const uploads = new Set<Upload>();

async function startUpload(name: string, chosen: Chosen, project: Json): Promise<void> {
  const job: Upload = { name, work: new Work() };
  uploads.add(job);
  try {
    await uploadImage(name, chosen, project, job.work);
    toast(`Added image ${name}`);
  } catch (error) {
    if (job.work.abort?.signal.aborted) toast(`Cancelled the upload of ${name}`);
    else toast(`The image ${name} was not added. ${capitalize(messageOf(error))}`, true);
  }
  uploads.delete(job);
  invalidate();
}

function askForFile(): void {
  const owner = parameterForm([PROJECT], PROJECT_FIELD);
  let chosen: Promise<Chosen> | undefined, name = '', suggestion = '';
  const choose = (file: File | undefined): void => {
    const next = nameOfFile(file);
    if (name === suggestion) name = next;
    chosen = file && examine(file);
    suggestion = next;
  };
  ask({
    title: 'Upload an image', confirm: 'Upload',
    body: () => [
      h('label.field', {}, 'File (ISO, raw, qcow2, VMDK, VHDX, VHD or VDI)',
        h('input', { type: 'file', name: 'file', required: true, onchange: event => choose(event.target.files?.[0]) })),
      h('label.field', {}, 'Name', h('input', {
        name: 'name', required: true, value: name, pattern: '[A-Za-z0-9][A-Za-z0-9._\\-]{0,62}', autocomplete: 'off',
        title: 'At most 63 letters, digits, ".", "_" and "-"', oninput: event => name = event.target.value,
      })),
      namesOf('project').length > 1 && owner.view(),
    ],
    submit: async () => {
      const source = await chosen;
      if (namesOf('image').includes(name)) throw new Error(`The image ${name} already exists. Choose another name.`);
      if (source && NO_IMAGE[source.format]) throw new Error(NO_IMAGE[source.format]);
      if (source) void startUpload(name, source, owner.values().project);
    },
  });
}

function askForUrl(): void {
  const form = parameterForm([
    { name: 'url', type: 'string', required: true, description: 'the HTTP or HTTPS address of a raw or qcow2 image, which may be compressed' },
    { name: 'name', type: 'string', required: true, description: 'the name of the new image' },
    { name: 'sha256', type: 'string', required: true, description: 'the checksum of the file as served, in lower-case hexadecimal' },
  ]), owner = parameterForm([PROJECT], PROJECT_FIELD);
  ask({
    title: 'Download an image', confirm: 'Download',
    body: () => [h('p', {}, 'A node downloads the file in the background. You can close this page.'), form.view(),
      namesOf('project').length > 1 && owner.view()],
    submit: () => rpc('image.download', { ...form.values(), ...owner.values() }).then(invalidate),
  });
}

async function askForCatalogImage(): Promise<void> {
  const catalog = await rpc('image.catalog');
  const form = parameterForm([{ name: 'name', type: 'string', required: true, description: 'the system and its release' }],
    { name: { enum: catalog.images.map(image => image.name) } }), owner = parameterForm([PROJECT], PROJECT_FIELD);
  ask({
    title: 'Add an image from the catalog', confirm: 'Download',
    body: () => [h('p', {}, "A node downloads the vendor's current cloud image and verifies its checksum."), form.view(),
      namesOf('project').length > 1 && owner.view()],
    submit: () => rpc('image.install', { ...form.values(), ...owner.values() }).then(invalidate),
  });
}

export function uploadList(): Child {
  return uploads.size > 0 && h('ul.uploads', { 'aria-label': 'Uploads' }, [...uploads].map(({ name, work: { activity, detail, abort } }) =>
    h('li', { key: name }, h('b', {}, activity), detail, abort && button('Cancel', () => abort.abort(), { class: 'small' }))));
}

function imageActions(image: Image): Child {
  const { name } = image, preset = { source: isIso(image) ? 'iso' : 'image', image: name };
  return h('div.actions', {}, taskButton('create-vm', { 'aria-label': `Create VM from ${name}` }, preset),
    deleteButton('image', name, { 'aria-label': `Delete ${name}` }));
}

function copiesCell({ nodes, copies_wanted: wanted }: Image): Child {
  const away = nodes.filter(isSilent), present = nodes.filter(node => !isSilent(node));
  return [badge(present.length >= wanted ? 'good' : away.length > 0 ? 'warn' : 'busy', joined(present.map(node => link('node', node)))),
    away.length > 0 && h('small.detail', {}, `unreachable on ${away.join(', ')}`)];
}

function imageTable(rows: Image[]): Child {
  return table({
    id: 'images', rows, key: image => image.name, empty: 'No images. Add a cloud image to create VMs from it.',
    columns: [
      { title: 'Name', cell: image => h('b', { title: `SHA-256 ${image.digest}` }, image.name), value: image => image.name, class: 'text' },
      ...projectColumns(rows),
      { title: 'Format', cell: image => isIso(image) ? 'ISO' : image.format, value: image => image.format, class: 'wide' },
      { title: 'Disk size', cell: image => bytes(image.size), value: image => image.size, class: 'number' },
      { title: 'File size', cell: image => bytes(image.bytes), value: image => image.bytes, class: 'number wide' },
      {
        title: 'Copies',
        cell: copiesCell, class: 'text',
      },
      { title: 'Added', cell: image => time(image.created), value: image => image.created, class: 'wide' },
      { title: '', cell: imageActions, class: 'number' },
    ],
  });
}

export function imagesPage(): Page {
  return {
    title: 'Images',
    view: () => {
      const downloads = (jobs().data ?? []).filter(job => job.kind.startsWith('image') && !['succeeded', 'cancelled'].includes(job.state));
      return [
        heading({
          title: 'Images', lead: 'Disk images, templates and installer ISOs for new VMs.',
          actions: [hasRole('admin') && changeButton('Download from URL', askForUrl),
            hasRole('operator') && changeButton('Add from catalog', () => askForCatalogImage().catch(error => toast(messageOf(error), true))),
            canWrite('image') && !site && changeButton('Upload image', askForFile, { class: 'primary' })],
        }),
        downloads.length > 0 && card('In progress', null, jobTable('downloads', downloads)),
        h('section.card', {}, loaded(images(), imageTable)),
      ];
    },
  };
}
