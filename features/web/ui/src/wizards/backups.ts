// SPDX-License-Identifier: Apache-2.0
// Sets up storage and a schedule for backups. The schedule is created only after the nodes have tested the storage.
import { messageOf } from '../api';
import { targets } from '../backup/data';
import { keyAdvice, saveKey, testTarget } from '../backup/operations';
import { Child, h } from '../dom';
import { count } from '../format';
import { statusOf } from '../query';
import { href } from '../route';
import { state } from '../state';
import { Doc, Vm } from '../types';
import { changeButton, note } from '../widgets';
import { Answers, checkUrl, freeName, linesOf, nameField, Option, optionsOf, YES } from './fields';
import { Review } from './review';
import { credentialField, secretFor } from './secret';
import { Outcome, Questions, Wizard } from './wizard';
import { dryRun, Work } from './work';

const NAMES_SHOWN = 8;
const STORAGE: Option[] = [
  ['smb', 'NAS by SMB', 'With a user and a password'], ['nfs', 'NAS by NFS', 'An export for the nodes'], ['s3', 'S3', 'AWS, MinIO or compatible'],
  ['azure', 'Azure', 'Blob Storage'], ['directory', 'Directory', 'A share that all nodes mount'],
];
const EXISTING: Option = ['existing', 'Existing target', 'Add a schedule to it'];
const DAYS: Option[] = [['daily', 'Every day'], ['Mon-Fri', 'Monday to Friday'], ['Sun', 'Every Sunday'], ['hourly', 'Every hour']];
const RETENTIONS: Record<string, Doc> = {
  'A week': { daily: 7 }, 'A month': { daily: 7, weekly: 5 }, 'A year': { daily: 7, weekly: 5, monthly: 12 },
};

function* bucketQuestions(answers: Answers): Questions {
  const isS3 = answers.storage === 's3';
  yield {
    name: 'endpoint', label: 'Endpoint', example: isS3 ? 'https://s3.eu-central-1.amazonaws.com' : 'https://ACCOUNT.blob.core.windows.net',
    isHalf: true, check: checkUrl, about: /^url$/, isRemote: true,
  };
  yield { name: 'bucket', label: isS3 ? 'Bucket' : 'Container', example: 'backups', isHalf: true };
  yield {
    name: 'account', label: isS3 ? 'Access key ID' : 'Account', isOptional: !isS3, isHalf: true, help: !isS3 && 'Leave it blank for a SAS token.',
  };
  yield credentialField({
    name: 'secret', label: isS3 ? 'Secret access key' : 'Account key or SAS token',
  });
  if (!isS3) return;
  yield {
    name: 'region', label: 'Region', initial: /\bs3[.-]([a-z]+-[a-z-]+-\d+)\./.exec(answers.endpoint ?? '')?.[1], example: 'us-east-1',
    isOptional: true, isHalf: true, about: /^region$/,
  };
}

function* nasQuestions({ storage }: Answers): Questions {
  const isSmb = storage === 'smb';
  yield {
    name: 'server', label: 'Address', example: 'nas.example.com', isHalf: true, about: /^url$/, isRemote: true,
    check: text => /[\s/\\@]/.test(text) && 'Enter only the name or the IP address.',
  };
  yield {
    name: 'share', label: isSmb ? 'Share' : 'Exported path', example: isSmb ? 'backups' : '/volume1/backups', isHalf: true,
    help: !isSmb && 'Allow the addresses of all nodes in the export.',
  };
  if (!isSmb) return;
  yield { name: 'account', label: 'User', isHalf: true, about: /^account$/, help: 'In a domain: DOMAIN\\user.' };
  yield credentialField({ name: 'secret', label: 'Password' });
}

function* storageQuestions(answers: Answers): Questions {
  const existing = (targets() ?? []).filter(({ spec }) => !spec['as-of']).map(({ name }) => name);
  yield 'Storage';
  yield { name: 'storage', label: 'Store backups in', type: 'cards', options: existing.length > 0 ? [...STORAGE, EXISTING] : STORAGE, initial: 's3' };
  if (answers.storage === 'existing') {
    yield { name: 'existing', label: 'Target', options: optionsOf(existing), initial: existing[0] };
    return;
  }
  if (answers.storage === 'directory') {
    yield {
      name: 'path', label: 'Directory', example: '/mnt/backups', about: /^path$/, isRemote: true,
      help: 'Mount it on every node first, below /mnt, /media, /srv or /var/backups/kedge.',
    };
  } else if (answers.storage === 'smb' || answers.storage === 'nfs') {
    yield* nasQuestions(answers);
  } else {
    yield* bucketQuestions(answers);
  }
  yield nameField('backup-target', { name: 'target', label: 'Name of this target', about: undefined, initial: freeName('backup-target', answers.storage ?? ''), isHalf: true });
  yield { name: 'prefix', label: 'Subdirectory', isOptional: true, isAdvanced: true, isHalf: true, about: /^prefix$/ };
  yield {
    name: 'key', label: 'Encryption key', type: 'password', isOptional: true, isAdvanced: true, isHalf: true, about: /^key$/,
    help: 'Only to read existing backups. Otherwise a key is generated.',
  };
}

function keepText(keep: Doc): string {
  return Object.entries(keep).map(([period, n]) => `${n} ${period}`).join(', ');
}

function* scheduleQuestions(answers: Answers): Questions {
  yield 'Schedule';
  yield { name: 'days', label: 'Back up', options: DAYS, initial: 'daily' };
  if (answers.days !== 'hourly') {
    yield { name: 'time', label: 'Time', type: 'time', initial: '02:00', isHalf: true };
    yield {
      name: 'zone', label: 'Time zone', initial: Intl.DateTimeFormat().resolvedOptions().timeZone, isHalf: true,
      about: /^schedule$/,
      suggestions: (Intl as { supportedValuesOf?(key: string): string[] }).supportedValuesOf?.('timeZone'),
    };
  }
  yield {
    name: 'retention', label: 'Keep backups for', type: 'cards', initial: 'A month',
    options: Object.entries(RETENTIONS).map(([name, keep]) => [name, name, keepText(keep)]),
  };
  const usual: Answers = { hourly: 'hourly', Sun: 'weekly' };
  yield nameField('backup-policy', { label: 'Name of this schedule', about: undefined, initial: freeName('backup-policy', usual[answers.days ?? ''] ?? 'nightly') });
}

function vmsWithDisks(): Vm[] {
  const owners = new Set(state.status?.volumes.map(volume => volume.vm));
  return state.status?.vms.filter(vm => owners.has(vm.name)) ?? [];
}

function labelsOf(vm: Vm): string[] {
  return Object.entries(vm.labels ?? {}).map(entry => entry.join('='));
}

function selected({ vms, label }: Answers): string[] {
  return linesOf(vms) ?? vmsWithDisks().filter(vm => !label || labelsOf(vm).includes(label)).map(vm => vm.name);
}

function listText(names: string[]): string {
  return names.length > NAMES_SHOWN ? count(names.length, 'VM') : names.join(', ') || 'none';
}

function* selectionQuestions(answers: Answers, vm: string | undefined): Questions {
  yield 'VMs';
  yield {
    name: 'scope', label: 'What to back up', type: 'cards', initial: vm ? 'names' : 'all',
    options: [['all', 'All VMs', 'And the rest of the site'], ['label', 'By label', 'Whichever VMs have it'], ['names', 'Selected VMs', 'A fixed list']],
  };
  if (answers.scope === 'names') {
    yield { name: 'vms', label: 'VMs', type: 'checks', options: optionsOf(selected({})), initial: vm, about: /^vms(\.|$)/ };
  } else if (answers.scope === 'label') {
    yield {
      name: 'label', label: 'Label', example: 'tier=gold', suggestions: [...new Set(vmsWithDisks().flatMap(labelsOf))],
      check: label => !/^[^=\s]+=/.test(label) && 'Use the form NAME=VALUE.', about: /^match-labels(\.|$)/,
    };
    if (answers.label) yield h('p.help', {}, `Matches now: ${listText(selected(answers))}`);
  }
}

function* protectionQuestions(answers: Answers): Questions {
  const initial = answers.scope === 'all' ? YES : '';
  yield {
    name: 'hold', label: 'Watch for ransomware', type: 'check', initial: YES, about: /^hold-unusual$/,
    help: 'An unusual backup raises an alert, and all earlier ones are kept.',
  };
  yield { name: 'drill', label: 'Test the backups every week', type: 'check', initial, help: 'A drill boots a copy of each VM without a network.' };
  if (answers.drill) {
    yield {
      name: 'console', label: 'Text on the serial console', initial: 'login:', isOptional: true, about: /^drill(\.|$)/,
      help: 'Every guest must print it to pass. If it is blank, the QEMU guest agent must respond instead.',
    };
  }
}

function urlOf({ storage, server, share = '', endpoint, bucket }: Answers): string | undefined {
  const path = share.split(storage === 'smb' ? /[/\\]/ : '/').filter(Boolean).map(encodeURIComponent).join('/');
  if (server) return `${storage}://${/^[^[].*:.*:|^::/.test(server) ? `[${server}]` : server}/${path}`;
  return endpoint && `${endpoint.replace(/\/+$/, '')}/${bucket}`;
}

function storageDocuments(answers: Answers): Doc[] {
  const { target: name, storage: type, path, prefix, region, account, key } = answers, secret = secretFor(`${name}-key`, type === 'smb' ? answers.secret : answers.secret?.trim());
  if (!name) return [];
  return [...secret ? [secret] : [], { kind: 'backup-target', name, type, path, url: urlOf(answers), prefix, region, account, secret: secret?.name, key }];
}

function policyDocument(answers: Answers): Doc {
  const { name, target, existing, vms, label, days, time, zone, retention = '', hold, drill, console } = answers;
  const [key = '', ...value] = label?.split('=') ?? [];
  return {
    kind: 'backup-policy', name, target: target ?? existing, vms: linesOf(vms), 'match-labels': label && { [key]: value.join('=') },
    ...time ? { schedule: `${days} at ${time}, ${zone}` } : { interval: '1h' },
    keep: { ...!time && { hourly: 24 }, ...RETENTIONS[retention] },
    'hold-unusual': Boolean(hold), drill: drill && { interval: '7d', console },
  };
}

function review(answers: Answers): Review {
  const policy = policyDocument(answers), names = selected(answers);
  return {
    summary: [
      ['Storage', answers.existing ?? answers.path ?? urlOf(answers)], ['Schedule', String(policy.schedule ?? 'every hour')],
      ['Keeps', keepText(policy.keep as Doc)], ['VMs', answers.vms ? listText(names) : `${answers.label ?? 'all'} (now ${listText(names)})`],
      ['Drills', answers.drill ? 'every week' : 'none'],
      ['Ransomware', answers.hold ? 'an unusual backup holds the earlier ones' : 'not watched for'],
    ],
    definition: { documents: [...storageDocuments(answers), policy] },
    after: ['Test the storage from every node; if that fails, nothing is kept', 'Begin the first backups'],
    warnings: [answers.label && names.length === 0 && `No VM with disks has the label ${answers.label}.`],
  };
}

function resultView(target: string, test: string): () => Child {
  let result: ['good' | 'bad', string] | undefined;
  const save = (): Promise<unknown> => saveKey(target).then(text => result = ['good', text], error => result = ['bad', messageOf(error)]);
  return () => [
    h('p', {}, test),
    h('h3', {}, 'Save the encryption key'), keyAdvice(),
    h('div', {}, changeButton('Download key', save, { class: 'primary' })), result && note(...result),
  ];
}

async function run(answers: Answers, work: Work): Promise<Outcome> {
  const policy = policyDocument(answers), target = String(policy.target);
  const schedule = async (): Promise<string> => {
    const result = await testTarget(target);
    await work.create({ documents: [policy] });
    return result;
  };
  work.begin('Testing the storage from every node');
  const test = await (answers.existing ? schedule() : work.trial(storageDocuments(answers), schedule));
  const isKeySaved = targets()?.some(target => target.name === answers.existing && statusOf('backup-target', target).key_saved);
  return { name: answers.name, message: 'Backups are scheduled', page: href('backups'), view: isKeySaved ? undefined : resultView(target, test) };
}

export function setUpBackups({ vm }: Answers): Wizard {
  return {
    title: 'Set up backups', confirm: 'Set up backups', review, run,
    *questions(answers) {
      yield* storageQuestions(answers);
      yield* scheduleQuestions(answers);
      yield* selectionQuestions(answers, vm);
      yield* protectionQuestions(answers);
    },
    plan: answers => dryRun({ documents: [...storageDocuments(answers), policyDocument(answers)] }),
  };
}
