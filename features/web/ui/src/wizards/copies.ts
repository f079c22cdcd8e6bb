// SPDX-License-Identifier: Apache-2.0
// A new VM that brings its own hardware: a clone, or an imported appliance.
import { rpc, site } from '../api';
import { archive } from '../archive';
import { vmNamed } from '../backup/data';
import { COPY_TEXT } from '../backup/operations';
import { h } from '../dom';
import { bytes, capitalize, count, sum } from '../format';
import { statusOf } from '../query';
import { listOf, pageOf } from '../route';
import { state } from '../state';
import { Doc, OvaImportStatus } from '../types';
import { Chosen, examine, nameOfFile, uploadFile, withAdvice } from '../upload';
import { note } from '../widgets';
import { Answers, checkUrl, freeName, Option, optionsOf } from './fields';
import { ENCRYPTED, networkField, networkOptions, NO_NETWORK, Source, START, vmNameField } from './machine';
import { projectQuestion } from './project';
import { Questions } from './wizard';
import { dryRun, Work } from './work';

const LOCATIONS: Option[] = [['upload', 'On this computer'], ['url', 'On a web server']];
const DEFINITION = /\.(ovf|vmx|conf|xml)$/i, DISK = /\.(qcow2|img|raw|vmdk|vhdx?|vdi)$/i;
const HEADINGS = { '': 'These parts were left out:', 'changed: ': 'This hardware has changed:', 'not used: ': 'These settings were not used:' };
const NIC_FIELDS = ['network', ...[2, 3, 4, 5, 6, 7, 8].map(nic => `network${nic}`)];
/** For the dry run, which precedes the upload. */
const NO_DIGEST = '0'.repeat(64);

export const cloneSource: Source = {
  *questions(answers) {
    const names = [...new Set(state.status?.volumes.flatMap(volume => volume.vm ?? []))];
    yield { name: 'vm', label: 'VM to clone', options: optionsOf(names), help: 'Its disks are copied as they are now. It can keep running.' };
    yield 'Machine';
    yield vmNameField(freeName('vm', `${answers.vm}-clone`));
    yield { ...networkField(), options: [['', 'As the original'], ...networkOptions()], initial: '', isOptional: true };
  },
  review({ vm = '', name, network }) {
    const original = vmNamed(vm), volumes = state.status?.volumes.filter(volume => volume.vm === vm && !volume.attachment) ?? [];
    return {
      summary: [
        ['Name', name], ['Size', original && `${count(original.vcpus, 'vCPU')}, ${bytes(original.memory_bytes)} of memory`], ['Network', network ?? `as ${vm}`],
      ],
      after: [`Create VM ${name}`, `Copy ${count(volumes.length, 'volume')} of ${vm} (${bytes(sum(volumes, volume => volume.size))})`],
      warnings: [COPY_TEXT], command: `kedge vm clone ${vm} ${name}${network ? ` --network ${network}` : ''}`,
    };
  },
  async run({ vm, name = '', network }, work) {
    work.begin(`Cloning ${vm}`);
    const { warning } = await work.runJob('backup.clone', { name: vm, as: name, network });
    return { name, message: `Cloned ${vm} as ${name}`, page: pageOf('vm', name), view: warning ? () => note('warn', capitalize(warning)) : undefined };
  },
};

function networksOf(answers: Answers): string[] | undefined {
  return answers.network ? NIC_FIELDS.flatMap(name => answers[name] ?? []) : undefined;
}

/** Only the node reads the definition, so it refuses several source networks unless some are chosen here. */
function* networkQuestions(answers: Answers): Questions {
  const field = networkField(), isOffline = field.initial === NO_NETWORK;
  const hasLan = field.initial === 'lan' || (isOffline && networkOptions().some(([name]) => name === 'lan'));
  const usual: Option[] = hasLan ? [['', 'lan, if the VM has only one']] : [];
  yield {
    ...field, options: [...usual, ...networkOptions()], initial: isOffline ? NO_NETWORK : '', isOptional: hasLan,
    help: 'For a VM in several networks, such as a firewall, choose one for each NIC.',
  };
  const options: Option[] = [['', 'As the previous NIC'], ...networkOptions().filter(([name]) => name !== NO_NETWORK)];
  for (const [previous, name] of NIC_FIELDS.slice(1).entries()) {
    if ((answers[NIC_FIELDS[previous] ?? ''] ?? NO_NETWORK) === NO_NETWORK) return;
    yield { name, label: `Network from NIC ${previous + 2} on`, options, isOptional: true, isHalf: true };
  }
}

function importDocuments(answers: Answers): Doc[] {
  const { name, url, sha256 = NO_DIGEST, project, encrypted, start } = answers;
  return [{
    kind: 'ova-import', name, url, uploaded: !url || undefined, sha256: sha256.toLowerCase(), 'vm-project': project, networks: networksOf(answers),
    encrypt: encrypted && true, run: !!start,
  }];
}

async function importResult(name: string, work: Work): Promise<OvaImportStatus | false> {
  const status = statusOf('ova-import', await rpc('resource.get', { kind: 'ova-import', name }));
  if (status.error) throw new Error(status.error);
  if (status.state === 'imported') return status;
  if (status.job) await work.showJob(status.job);
  return false;
}

function differences(notes: string[]): string {
  const prefixOf = (text: string): string => Object.keys(HEADINGS).find(prefix => prefix && text.startsWith(prefix)) ?? '';
  return Object.entries(HEADINGS).flatMap(([prefix, heading]) => {
    const lines = notes.filter(text => prefixOf(text) === prefix).map(text => text.slice(prefix.length));
    return lines.length > 0 ? [heading, ...lines] : [];
  }).join('\n');
}

function* urlQuestions(): Questions {
  yield {
    name: 'url', label: 'URL of the OVA file', example: 'https://files.example.org/appliance.ova', check: checkUrl,
    about: /^url$/, isRemote: true, mask: url => url.replace(/\?.*/, '?…'),
    help: ['A node downloads it.', site && ' To upload a file, connect to the site directly.'],
  };
  yield {
    name: 'sha256', label: 'SHA-256 checksum', about: /^sha256$/, help: 'From the vendor’s download page.',
    check: text => !/^[\da-f]{64}$/i.test(text) && 'Enter 64 hexadecimal digits.',
  };
}

/** Several files become one archive, with a list of the disks if none is a definition. */
async function examineAll(first: File, files: File[]): Promise<Chosen> {
  if (files.length === 1 && !DEFINITION.test(first.name)) return examine(first);
  const definition = files.find(file => DEFINITION.test(file.name));
  const list = definition ? [] : [new File([files.map(file => file.name).join('\n')], 'kedge.disks')];
  return { file: archive([...list, ...files], (definition ?? first).name), format: 'ova', size: 0 };
}

function ovaProblem({ file, format }: Chosen, names: string[]): string | false {
  if (names.length === 1 && DEFINITION.test(file.name)) return 'This file only describes the VM. Select its disks together with it.';
  if (names.length > 1 && !DEFINITION.test(file.name) && !names.every(name => DISK.test(name))) return 'Select one definition with its disks, or only disks.';
  if (format === 'foreign' || format === 'descriptor') return 'This file is a single disk. Choose “Disk image” above.';
  return format !== 'ova' && !/\.(ova|vma(\.\w+)?)$/i.test(file.name) && 'This file is neither an OVA nor a backup of a Proxmox VE VM.';
}

export function ovaSource(): Source {
  let chosen: Chosen | undefined, names: string[] = [];
  return {
    *questions(answers) {
      if (!site) yield { name: 'location', label: 'The file is', options: LOCATIONS, initial: 'upload' };
      if (answers.location !== 'upload') yield* urlQuestions();
      else {
        yield {
          name: 'ova', label: 'Files', type: 'file', takesSeveral: true, check: () => chosen && ovaProblem(chosen, names),
          help: ['An OVA, a .vma backup of Proxmox VE, or a .conf, .xml, .ovf or .vmx together with its disks. ',
            h('code', {}, 'kedge import'), ' needs no upload, chooses pools and disks, and also reads from ESXi and from running VMs.'],
          onfile: async (first, files) => {
            chosen = await examineAll(first, files);
            names = files.map(file => file.name);
          },
        };
      }
      yield 'Machine';
      yield vmNameField(answers.ova && freeName('vm', nameOfFile(chosen?.file).slice(0, 48)));
      yield* networkQuestions(answers);
      yield* projectQuestion('operator');
      yield { ...START, initial: '' };
      yield ENCRYPTED;
    },
    plan: answers => dryRun({ documents: importDocuments(answers) }).then(plan => ({ ...plan, changes: answers.url ? plan.changes : [] })),
    review: answers => ({
      summary: [
        ['Name', answers.name], ['Project', answers.project], ['From', answers.url ?? answers.ova], ['Size', 'as the appliance specifies'],
        ['Network', networksOf(answers)?.join(', ') ?? 'lan'],
      ],
      definition: answers.url ? { documents: importDocuments(answers) } : undefined,
      after: [answers.url ? 'Download the appliance' : `Upload ${answers.ova} (${bytes(chosen?.file.size ?? 0)})`, 'Verify it, and write its disks into volumes',
        answers.start ? 'Create its VM, and start it' : 'Create its VM, stopped'],
      warnings: ['A NIC keeps the MAC address that the definition gives it, so do not run the VM on the same network as its original. Without one, it gets a new address.'],
    }),
    async run(answers, work) {
      const { name = '', url } = answers, sha256 = url || !chosen ? answers.sha256 : await uploadFile(chosen.file, work);
      work.begin(`Importing ${name}`);
      const imported = work.trial(importDocuments({ ...answers, sha256 }), () => work.poll(() => importResult(name, work)));
      const { left_out: omitted, warning } = await (url ? imported : imported.catch(withAdvice(work)));
      if (!url) await rpc('delete', { kind: 'ova-import', name }).catch(() => {}); // without its file, it only blocks the name
      const isOneVm = await rpc('resource.get', { kind: 'vm', name }).then(() => true, () => false);
      const notes = [capitalize(warning ?? ''), Array.isArray(omitted) && differences(omitted.map(String))].filter(Boolean);
      return {
        name, message: `Imported ${name}`, page: isOneVm ? pageOf('vm', name) : listOf('vm'),
        view: notes.length > 0 ? () => notes.map(text => note('warn', text)) : undefined,
      };
    },
  };
}
