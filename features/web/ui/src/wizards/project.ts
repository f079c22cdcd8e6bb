// SPDX-License-Identifier: Apache-2.0
// The choice of the project that owns a new object.
import { namesOf } from '../query';
import { hasRole, state } from '../state';
import { Role } from '../types';
import { optionsOf } from './fields';
import { Questions } from './wizard';

/** Asks nothing in a cluster without projects. */
export function* projectQuestion(role: Role): Questions {
  const names = namesOf('project').filter(name => hasRole(role) || [role, 'admin'].includes(state.session?.projects[name] ?? ''));
  if (names.every(name => name === 'default')) return;
  yield { name: 'project', label: 'Project', options: optionsOf(names), initial: names.includes('default') ? 'default' : names[0], isHalf: true, about: /^(vm-)?project$/ };
}
