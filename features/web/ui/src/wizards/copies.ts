// SPDX-License-Identifier: Apache-2.0
// A new VM that brings its own hardware: a clone, or an imported appliance.
import { rpc, site } from '../api';
import { vmNamed } from '../backup/data';
import { COPY_TEXT } from '../backup/operations';
import { h } from '../dom';
import { bytes, capitalize, count, sum } from '../format';
import { listOf, pageOf } from '../route';
import { state } from '../state';
import { Doc } from '../types';
import { note } from '../widgets';
import { Answers, checkUrl, freeName, optionsOf } from './fields';
import { ENCRYPTED, networkField, networkOptions, Source, START, vmNameField } from './machine';
import { projectQuestion } from './project';
import { dryRun, Work } from './work';

interface Import { state: string; job: string | null; error: string | null; left_out?: string[] }

export const cloneSource: Source = {
  *questions(answers) {
    const names = [...new Set(state.status?.volumes.flatMap(volume => volume.vm ?? []))];
    yield { name: 'vm', label: 'VM to clone', options: optionsOf(names), help: 'Its disks are copied as they are now. It can keep running.' };
    yield 'Machine';
    yield vmNameField(freeName('vm', `${answers.vm}-clone`));
    yield { ...networkField(), options: [['', 'As the original'], ...networkOptions()], initial: '', isOptional: true };
  },
  review({ vm = '', name, network }) {
    const original = vmNamed(vm), volumes = state.status?.volumes.filter(volume => volume.vm === vm) ?? [];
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

function importDocuments({ name, url, sha256, project, network, encrypted, start }: Answers): Doc[] {
  return [{ kind: 'ova-import', name, url, sha256: sha256?.toLowerCase(), 'vm-project': project, networks: [network], encrypt: encrypted && true, run: !!start }];
}

async function importResult(name: string, work: Work): Promise<Import | false> {
  const { status } = await rpc<{ status: Import }>('resource.get', { kind: 'ova-import', name });
  if (status.error) throw new Error(status.error);
  if (status.state === 'imported') return status;
  if (status.job) await work.showJob(status.job);
  return false;
}

export const ovaSource: Source = {
  *questions() {
    yield {
      name: 'url', label: 'URL of the OVA file', example: 'https://files.example.org/appliance.ova', check: checkUrl,
      about: /^url$/, outside: /HTTP|resolve|connect|certificate/,
      mask: url => url.replace(/\?.*/, '?…'), help: ['A node downloads it. For a file on this computer, run ', h('code', {}, 'kedge import FILE'), site && ' with a direct connection to the site', '.'],
    };
    yield {
      name: 'sha256', label: 'SHA-256 checksum', about: /^sha256$/, outside: /checksum|sha256/, help: 'From the vendor’s download page.',
      check: text => !/^[\da-f]{64}$/i.test(text) && 'Enter 64 hexadecimal digits.',
    };
    yield 'Machine';
    yield vmNameField();
    yield networkField();
    yield* projectQuestion('operator');
    yield { ...START, initial: '' };
    yield ENCRYPTED;
  },
  plan: answers => dryRun({ documents: importDocuments(answers) }),
  review: answers => ({
    summary: [['Name', answers.name], ['Project', answers.project], ['From', answers.url], ['Size', 'as the appliance specifies'], ['Network', answers.network]],
    definition: { documents: importDocuments(answers) },
    after: ['Download, verify and convert the appliance', answers.start ? 'Create its VM, and start it' : 'Create its VM, stopped'],
    warnings: ['The VM keeps its MAC addresses. Do not run it on the same network as its original.'],
  }),
  async run(answers, work) {
    const { name = '' } = answers;
    work.begin(`Importing ${name}`);
    const { left_out: omitted = [] } = await work.trial(importDocuments(answers), () => work.poll(() => importResult(name, work)));
    return { // an appliance can have several VMs
      name, message: `Imported ${name}`, page: listOf('vm'),
      view: omitted.length > 0 ? () => note('warn', ['These parts were left out:', ...omitted].join('\n')) : undefined,
    };
  },
};
