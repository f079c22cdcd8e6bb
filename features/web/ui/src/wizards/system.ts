// SPDX-License-Identifier: Apache-2.0
// A new VM whose system comes from a disk image or an installer.
import { h } from '../dom';
import { bytes } from '../format';
import { isIso } from '../images';
import { images } from '../query';
import { pageOf } from '../route';
import { state } from '../state';
import { Image } from '../types';
import { Chosen } from '../upload';
import { hashPassword } from './crypt';
import { Answers, linesOf, Option, sizeInBytes } from './fields';
import { ENCRYPTED, settingQuestions, sizeQuestions, sizeText, Source, vmDocument, vmSummary } from './machine';
import { catalogQuestions, imageOptions, isMissing, Medium, mediumOf } from './media';
import { Review } from './review';
import { Questions } from './wizard';
import { Definition, dryRun } from './work';

const FIRMWARE: Option[] = [['', 'Automatic'], ['bios', 'BIOS'], ['uefi', 'UEFI']];
export const DEVICES: Option[] = [['', 'virtio'], ['compatible', 'SATA and e1000e'], ['scsi', 'virtio-scsi'], ['legacy', 'IDE and e1000']];
const USER_DATA = 'user-data';
const PASSWORD_MAX = 128;

function hasInstaller({ source }: Answers): boolean {
  return source === 'iso' || source === 'windows';
}

function diskImage(answers: Answers): Image | undefined {
  return hasInstaller(answers) ? undefined : images().data?.find(({ name }) => name === mediumOf(answers));
}

function* machineQuestions(answers: Answers, chosen?: Chosen): Questions {
  const isWindows = answers.source === 'windows', needed = diskImage(answers)?.size ?? chosen?.size ?? 0;
  const { memory, disk_gib, installer, windows } = state.presets;
  yield* isWindows ? sizeQuestions(windows.vcpus, windows.memory) : sizeQuestions('1', hasInstaller(answers) ? installer.memory : memory);
  yield {
    name: 'disk', label: 'Disk', type: 'size', initial: `${Math.max(isWindows ? windows.disk_gib : disk_gib, Math.ceil(needed / 2 ** 30))}GiB`, isHalf: true,
    help: 'It can grow later, but not shrink.',
    about: /^disks\.0\.size$/, check: size => sizeInBytes(size) < needed && `The image needs ${bytes(needed)}.`,
  };
  yield* settingQuestions(answers, !hasInstaller(answers));
  if (!isWindows) {
    const isForeign = chosen?.format === 'foreign' || /\.vmdk$/i.test(chosen?.file.name ?? ''), option = { isOptional: true, isAdvanced: !isForeign, isHalf: true };
    yield { ...option, name: 'firmware', label: 'Firmware', options: FIRMWARE };
    yield {
      ...option, name: 'devices', label: 'Devices', options: DEVICES, initial: isForeign ? 'compatible' : '',
      help: 'A guest from another hypervisor may lack virtio drivers.',
    };
  }
  yield { name: 'second', label: 'Add a second, blank disk', type: 'check' };
  if (answers.second) yield { name: 'data', label: 'Second disk', type: 'size', initial: `${disk_gib}GiB`, isHalf: true, about: /^disks\.1\./ };
  yield ENCRYPTED;
}

function* loginQuestions(): Questions {
  yield 'Login';
  yield h('p', {}, 'At the first boot, cloud-init creates this account with sudo rights. Give it an SSH key, a password or both.');
  yield { name: 'user', label: 'User name', initial: 'admin', isHalf: true, about: /^login\.user$/ };
  yield {
    name: 'password', label: 'Console password', type: 'password', isOptional: true, isHalf: true, help: 'Only its hash is stored.',
    check: password => password.length > PASSWORD_MAX && `Use at most ${PASSWORD_MAX} characters.`,
  };
  yield {
    name: 'keys', label: 'SSH public keys', type: 'lines', isOptional: true, example: 'ssh-ed25519 AAAA…', about: /^login\.ssh-keys(\.|$)/,
    help: 'One per line, from a file such as ~/.ssh/id_ed25519.pub.',
    check: keys => keys.includes('PRIVATE KEY') && 'This is a private key. Use the file that ends in .pub.',
  };
}

/** `login` has no password, and creates no account without a key. cloud-init merges `user` with that account, whereas `users` would replace it. */
function userData({ user }: Answers, passwordHash: string): string {
  const account = {
    name: user, primary_group: user, groups: [user], shell: '/bin/bash', sudo: 'ALL=(ALL) NOPASSWD:ALL',
    lock_passwd: false, hashed_passwd: passwordHash,
  };
  return `#cloud-config\nuser: ${JSON.stringify(account)}\n`;
}

function definition(answers: Answers, medium: string | undefined, passwordHash = '*'): Definition {
  const { user, password, keys, firmware, devices, drivers } = answers, disk = { name: 'root', size: answers.disk, encrypted: answers.encrypted && true };
  const others = answers.data ? [{ ...disk, name: 'data', size: answers.data }] : [];
  if (hasInstaller(answers)) {
    const cdrom = [medium ?? 'none', ...drivers ? [drivers] : []];
    return { documents: [vmDocument(answers, { disks: [disk, ...others], cdrom, firmware, devices, ...answers.source === 'windows' && state.presets.windows.fields })] };
  }
  return {
    documents: [vmDocument(answers, {
      disks: [{ ...disk, image: medium }, ...others], firmware, devices, login: { user, 'ssh-keys': linesOf(keys) }, 'cloud-init': password && { [USER_DATA]: USER_DATA },
    })],
    files: password ? { [USER_DATA]: userData(answers, passwordHash) } : undefined,
  };
}

function warnings(answers: Answers): Review['warnings'] {
  const image = diskImage(answers);
  return [
    answers.user && !answers.keys && !answers.password && 'Without an SSH key or a password, you can log in only if the image has its own account.',
    answers.image && image && isIso(image) === undefined && `The image ${image.name} is copied onto the disk. If it is an installer, choose “Installer ISO” as the source.`,
  ];
}

function review(answers: Answers): Review {
  const medium = mediumOf(answers), isInstalled = hasInstaller(answers);
  const credentials = [answers.keys && 'an SSH key', answers.password && 'a password'].filter(Boolean).join(' and ');
  return {
    summary: vmSummary(answers,
      ['Disk', `${sizeText(answers.disk)}, ${answers.encrypted ? 'encrypted, ' : ''}${isInstalled ? 'blank' : `from ${medium}`}`],
      ['Second disk', sizeText(answers.data)],
      ['CD-ROM', isInstalled && [medium, answers.drivers].filter(Boolean).join(', ')],
      ['Hardware', answers.source === 'windows' && 'UEFI, secure boot, TPM 2.0, and devices that need no extra drivers'],
      ['Login', credentials && `${answers.user}, with ${credentials}`]),
    definition: definition(answers, medium), warnings: warnings(answers),
    after: [answers.start && (isInstalled ? 'Start the installer, and open its screen' : 'Start it, and open its console')],
  };
}

export function systemSource(typed: Answers): Source {
  const medium = new Medium(typed);
  return {
    *questions(answers) {
      yield* answers.source === 'catalog' ? catalogQuestions(answers) : medium.questions(answers, hasInstaller(answers));
      if (answers.source === 'windows') {
        yield {
          name: 'drivers', label: 'Second CD-ROM', options: [['', 'None'], ...imageOptions(true)], isOptional: true, isAdvanced: true,
          help: 'For example virtio-win, with faster drivers and the guest agent.',
        };
      }
      yield* machineQuestions(answers, medium.fileOf(answers));
      if (!hasInstaller(answers)) yield* loginQuestions();
    },
    plan: answers => dryRun(definition(answers, isMissing(answers) ? undefined : mediumOf(answers))),
    review: answers => ({ ...review(answers), before: medium.plan(answers) }),
    async run(answers, work) {
      const { name = '', start, password } = answers;
      const planned = definition(answers, mediumOf(answers), password && await hashPassword(password));
      await medium.provide(answers, work);
      work.begin(`Creating ${name}`);
      await work.create(planned);
      return { name, message: `Created VM ${name}`, page: start ? pageOf('vm', name, hasInstaller(answers) ? 'screen' : 'console') : pageOf('vm', name) };
    },
  };
}
