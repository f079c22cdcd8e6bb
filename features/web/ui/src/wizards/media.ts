// SPDX-License-Identifier: Apache-2.0
// The image or ISO of a new VM: one that the cluster has, a file to upload, or an entry of the catalog.
import { rpc, site, withField } from '../api';
import { bytes } from '../format';
import { imagesFor } from '../images';
import { progress } from '../jobs';
import { imageNameOf, isIsoFile, uploadImage } from '../pages/images';
import { namesOf, query } from '../query';
import { hasRole } from '../state';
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
  const { data, error } = query('image.catalog', 600e3, () => rpc<{ images: { name: string; description: string }[] }>('image.catalog'), 0);
  const stored = namesOf('image');
  const options = (data?.images ?? []).map(({ name, description }): Option => [name, description + (stored.includes(name) ? ' (downloaded)' : '')]);
  yield { name: 'system', label: 'System', options, initial: options[0]?.[0], help: error ?? 'A node downloads the vendor’s cloud image once, and verifies its checksum.' };
  if (!hasRole('admin') || !isMissing(answers)) return;
  yield {
    name: 'mirror', label: 'Mirror', isOptional: true, isAdvanced: true, check: checkUrl, help: 'The URL of a copy of the vendor’s directory.',
    outside: /mirror|server returned|resolve|connect to|checksum/,
  };
}

export class Medium {
  private file?: File;
  private isIso = false;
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
      name: 'file', label: wantsIso ? 'ISO file' : 'Raw or qcow2 file', type: 'file', isHalf: true, about: /^file$/,
      check: () => this.isIso !== wantsIso && (wantsIso ? 'This file is not an ISO.' : 'This file is an ISO. Choose “Installer ISO” or “Windows” above.'),
      onfile: async file => {
        this.isIso = await isIsoFile(file);
        this.file = file;
        this.typed.image = UPLOAD;
      },
    };
    yield nameField('image', { name: 'upload', label: 'Store it as', about: /^upload$/, initial: imageNameOf(this.file), isHalf: true });
  }

  plan(answers: Answers): string[] {
    if (!isMissing(answers)) return [];
    return [answers.upload ? `Upload ${answers.file} (${bytes(this.file?.size ?? 0)})` : `Download the image ${answers.system}`];
  }

  async provide(answers: Answers, work: Work): Promise<void> {
    const { system, mirror, upload, project } = answers, { file } = this;
    if (system && isMissing(answers)) {
      work.begin(`Downloading ${system}`);
      await work.runJob('image.install', { name: system, mirror, project });
    } else if (upload && file && upload !== this.uploadedAs) {
      work.begin(`Uploading ${file.name}`);
      const isComplete = await uploadImage(upload, file, project, work.allowStop(), sent => work.report(progress(sent, file.size)))
        .catch(withField({ invalid: 'file', exists: 'upload' }));
      if (!isComplete) throw new Error('The upload was stopped.');
      this.typed.image = this.uploadedAs = upload;
    }
  }
}
