// SPDX-License-Identifier: Apache-2.0
// A new VM that runs a container image.
import { namesOf } from '../query';
import { pageOf } from '../route';
import { hasRole, presetDiskSize } from '../state';
import { button } from '../widgets';
import { Answers, optionsOf } from './fields';
import { ENCRYPTED, settingQuestions, sizeQuestions, sizeText, Source, vmDocument, vmSummary } from './machine';
import { newSecret } from './secret';
import { openWizard, Questions } from './wizard';
import { Definition, dryRun } from './work';

/** Completes a short name as Docker does. */
function imageOf({ reference = '' }: Answers): string {
  const name = reference.replace(/^docker:\/\//, ''), hasRegistry = /^([^/]*[.:][^/]*|localhost)\//.test(name);
  return `docker://${hasRegistry ? '' : name.includes('/') ? 'docker.io/' : 'docker.io/library/'}${name}`;
}

/** Each chosen secret adds a row for another one. */
function* secretQuestions(answers: Answers, typed: Answers): Questions {
  for (let i = 0; ; i++) {
    const name = `secret${i}`;
    const create = async (): Promise<unknown> => typed[name] = await openWizard(newSecret, { project: answers.project }) ?? typed[name];
    yield { name, label: i ? 'Another secret' : 'Secret', options: [['', 'None'], ...optionsOf(namesOf('secret'))], isOptional: true, isHalf: true, action: button('New…', create) };
    if (!answers[name]) return;
    yield { name: `variable${i}`, label: 'As the variable', initial: answers[name]?.toUpperCase().replace(/\W/g, '_'), isHalf: true,
      about: /^container\.secrets(\.|$)/ };
  }
}

function definition(answers: Answers): Definition {
  const { mount, data, env, command } = answers, secrets: string[] = [];
  for (let i = 0; answers[`secret${i}`]; i++) secrets.push(`${answers[`variable${i}`]}=${answers[`secret${i}`]}`);
  return {
    documents: [vmDocument(answers, {
      container: {
        image: imageOf(answers), command: command?.trim() ? command.replace(/\n$/, '').split('\n') : undefined,
        env: env?.split('\n').map(line => line.trimStart()).filter(Boolean), ...secrets.length > 0 && { secrets }, mounts: mount && [`data:${mount}`],
      },
      disks: mount && [{ name: 'data', size: data, encrypted: answers.encrypted && true }],
    })],
  };
}

export function containerSource(typed: Answers): Source {
  return {
    *questions(answers) {
      yield {
        name: 'reference', label: 'Container image', example: 'nginx:1.27', about: /^container\.image$/,
        help: 'From Docker Hub, unless the name begins with another registry.',
      };
      yield* sizeQuestions('1', '512MiB');
      yield* settingQuestions(answers, true);
      yield 'Container';
      yield { name: 'mount', label: 'Data directory', example: '/var/lib/app', isOptional: true, help: 'It gets a disk that survives image updates.',
        about: /^container\.mounts(\.|$)/ };
      if (answers.mount) yield { name: 'data', label: 'Data disk', type: 'size', initial: presetDiskSize(), isHalf: true,
        about: /^disks\.\d+\.size$/ };
      if (answers.mount) yield ENCRYPTED;
      yield {
        name: 'env', label: 'Environment variables', type: 'lines', example: 'TZ=Europe/Berlin', isOptional: true, isExact: true,
        about: /^container\.env(\.|$)/,
        help: 'One per line. Operators can read them, so put passwords in secrets.',
      };
      if (hasRole('admin', true)) yield* secretQuestions(answers, typed);
      yield {
        name: 'command', label: 'Command', type: 'lines', isOptional: true, isExact: true, isAdvanced: true,
        about: /^container\.command(\.|$)/,
        help: 'One argument per line, exactly as typed. A blank line is an empty argument.',
      };
    },
    plan: answers => dryRun(definition(answers)),
    review: answers => ({
      summary: vmSummary(answers, ['Image', imageOf(answers)], ['Data', answers.mount ? `${sizeText(answers.data)} at ${answers.mount}` : 'lost when the image is updated']),
      definition: definition(answers), before: ['Pull the image on a node'], after: [answers.start && 'Start it'],
    }),
    async run(answers, work) {
      const { name = '' } = answers;
      work.begin(`Pulling ${answers.reference}`);
      await work.createAfterPull(definition(answers));
      return { name, message: `Created container ${name}`, page: pageOf('vm', name) };
    },
  };
}
