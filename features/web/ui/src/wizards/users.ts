// SPDX-License-Identifier: Apache-2.0
// Adds a user, and changes the password of the one who is logged in.
import { rpc } from '../api';
import { passwordHelp } from '../password';
import { namesOf } from '../query';
import { pageOf } from '../route';
import { changeCredentials, state } from '../state';
import { Doc } from '../types';
import { Answers, nameField, Option } from './fields';
import { Questions, Wizard } from './wizard';
import { dryRun } from './work';

const PASSWORD_LENGTH_MIN = 8;
const PASSWORD_BYTES_MAX = 1024;
const ROLES: Option[] = [
  ['viewer', 'Viewer', 'Sees the state, and changes nothing'],
  ['auditor', 'Auditor', 'Also reads the audit trail and who has access'],
  ['operator', 'Operator', 'Creates, runs and restores VMs'],
  ['admin', 'Admin', 'Also manages access and settings'],
];

function* passwordQuestions(answers: Answers, label: string): Questions {
  yield {
    name: 'password', label, type: 'password', isHalf: true, help: passwordHelp(), about: /^password$/,
    check: password => password.length < PASSWORD_LENGTH_MIN ? 'The password is too short.'
      : new Blob([password]).size > PASSWORD_BYTES_MAX && 'The password is too long.',
  };
  yield { name: 'repeated', label: 'Confirmation', type: 'password', isHalf: true, check: text => text !== answers.password && 'The passwords differ.' };
}

function documents({ name, description, role, project }: Answers): Doc[] {
  return [{ kind: 'user', name, description, ...project && role !== 'auditor' ? { role: 'none', projects: [{ name: project, role }] } : { role } }];
}

export function addUser(): Wizard {
  return {
    title: 'Add user', confirm: 'Add user',
    *questions(answers) {
      const projects = namesOf('project').map((name): Option => [name, `Project ${name}`]);
      yield 'Account';
      yield nameField('user', { label: 'User name', isHalf: true });
      yield { name: 'description', label: 'Full name', isOptional: true, isHalf: true, about: /^description$/ };
      yield* passwordQuestions(answers, 'Password');
      yield { name: 'role', label: 'Role', type: 'cards', options: ROLES, initial: 'viewer' };
      if (projects.length > 1 && answers.role !== 'auditor') yield { name: 'project', label: 'Limit the role', options: [['', 'The whole cluster'], ...projects], isOptional: true };
    },
    plan: answers => dryRun({ documents: documents(answers) }),
    review: answers => ({
      summary: [
        ['User name', answers.name], ['Full name', answers.description],
        ['Role', `${answers.role} in ${answers.project && answers.role !== 'auditor' ? `the project ${answers.project}` : 'the whole cluster'}`],
      ],
      definition: { documents: documents(answers) },
      after: ['Set the password, which the user can change later'],
    }),
    async run(answers, work) {
      const { name = '', password } = answers;
      await work.trial(documents(answers), () => rpc('user.password', { name, password }));
      return { name, message: `Added user ${name}`, page: pageOf('user', name) };
    },
  };
}

export function changePassword(): Wizard {
  const user = state.session?.user ?? '';
  return {
    title: 'Change password', confirm: 'Change password',
    *questions(answers) {
      yield 'Password';
      yield { name: 'current', label: 'Current password', type: 'password', autocomplete: 'current-password', about: /^current$/ };
      yield* passwordQuestions(answers, 'New password');
      if (state.session?.totp === 'on') yield { name: 'totp', label: 'Code from your authenticator app', autocomplete: 'one-time-code', about: /^totp$/ };
    },
    async run({ current, password, totp }) {
      await changeCredentials('user.change_password', { current, password, totp });
      return { name: user, message: 'Changed your password. Your other sessions have ended.' };
    },
  };
}
