// SPDX-License-Identifier: Apache-2.0
// The image or ISO of a new VM: one that the cluster has, a file to upload, or an entry of the catalog.
import { ApiError, invalid, messageOf, rpc, site } from '../api';
import { bytes } from '../format';
import { imagesFor } from '../images';
import { namesOf, query } from '../query';
import { hasRole } from '../state';
import { Chosen, examine, nameOfFile, NO_IMAGE, uploadImage } from '../upload';
import { Answers, checkUrl, nameField, Option } from './fields';
import { Questions } from './wizard';
import { Work } from './work';

/** Not a valid name. */
const UPLOAD = '_upload';

export function imageOptions(wantsIso: boolean): Option[] {
  return imagesFor(wantsIso).map(({ name, size }) => [name, `${name} (${bytes(size)})`]);
}

export function mediumOf(answers: Answers): string | undefined {
  return answers.system ?? answers.upload ?? answers.image;
}

export function isMissing({ system, upload }: Answers): boolean {
  return !!upload || (!!system && !namesOf('image').includes(system));
}

export function* catalogQuestions(answers: Answers): Questions {
  const { data, error } = query('image.catalog', 600e3, () => rpc('image.catalog'), 0);
  const stored = namesOf('image');
  const options = (data?.images ?? []).map(({ name, description }): Option => [name, description + (stored.includes(name) ? ' (downloaded)' : '')]);
  yield { name: 'system', label: 'System', options, initial: options[0]?.[0], help: error ?? 'A node downloads the vendor’s cloud image once, and verifies its checksum.' };
  if (!hasRole('admin') || !isMissing(answers)) return;
  yield {
    name: 'mirror', label: 'Mirror', isOptional: true, isAdvanced: true, check: checkUrl, about: /^mirror$/,
    help: 'The URL of a copy of the vendor’s directory.',
  };
}

export class Medium {
  private chosen?: Chosen;
  /** So that a repeated attempt does not upload the file again. */
  private uploadedAs?: string;

  constructor(private readonly typed: Answers) {}

  *questions(answers: Answers, wantsIso: boolean): Questions {
    const options = imageOptions(wantsIso);
    yield {
      name: 'image', label: wantsIso ? 'Installer ISO' : 'Image', options: site ? options : [...options, [UPLOAD, 'Upload a file…']],
      initial: options.length === 0 ? UPLOAD : undefined, about: /^(disks\.\d+\.image|cdrom\.0)$/,
    };
    if (answers.image !== UPLOAD) return;
    yield {
      name: 'file', label: wantsIso ? 'ISO file' : 'Disk file', type: 'file', isHalf: true, about: /^file$/,
      help: !wantsIso && 'Raw, qcow2, VMDK, VHDX, VHD or VDI.', check: () => this.problem(wantsIso),
      onfile: async file => {
        this.chosen = await examine(file);
        this.typed.image = UPLOAD;
      },
    };
    yield nameField('image', { name: 'upload', label: 'Store it as', about: /^upload$/, initial: nameOfFile(this.chosen?.file), isHalf: true });
  }

  private problem(wantsIso: boolean): string | undefined {
    const format = this.chosen?.format ?? 'disk';
    if (wantsIso) return format === 'iso' ? undefined : 'This file is not an ISO.';
    return format === 'iso' ? 'This file is an ISO. Choose “Installer ISO” or “Windows” above.' : NO_IMAGE[format];
  }

  /** The file that the answers use, also once it has been uploaded. */
  fileOf({ upload, image }: Answers): Chosen | undefined {
    return upload || (image && image === this.uploadedAs) ? this.chosen : undefined;
  }

  plan(answers: Answers): string[] {
    if (!isMissing(answers)) return [];
    if (!answers.upload) return [`Download the image ${answers.system}`];
    return [`Upload ${this.chosen?.format === 'foreign' ? 'and convert ' : ''}${answers.file} (${bytes(this.chosen?.file.size ?? 0)})`];
  }

  async provide(answers: Answers, work: Work): Promise<void> {
    const { system, mirror, upload, project } = answers, { chosen } = this;
    if (system && isMissing(answers)) {
      work.begin(`Downloading ${system}`);
      await work.runJob('image.install', { name: system, mirror, project }).catch((error: unknown) => {
        throw mirror && !(error instanceof ApiError) && !work.abort?.signal.aborted ? invalid('mirror', messageOf(error)) : error;
      });
    } else if (upload && chosen && upload !== this.uploadedAs) {
      await uploadImage(upload, chosen, project, work);
      this.typed.image = this.uploadedAs = upload;
    }
  }
}
