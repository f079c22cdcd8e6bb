// SPDX-License-Identifier: Apache-2.0
// The remedies of errors and alerts, as buttons where the UI has the action. An error names its request; an alert words a command.
import { actionButtons, canWrite } from './actions';
import { forSite, Remedy } from './api';
import { adopt, backUp, downloadKey, release } from './backup/operations';
import { resumeButton } from './backup/pause';
import { clearErrorsButton } from './disks';
import { Child, h } from './dom';
import { whenRemedy } from './failure';
import { capitalize } from './format';
import { href, pageOf } from './route';
import { hasRole, kindNamed, state } from './state';
import { taskButton } from './tasks';
import { Alert, Status } from './types';
import { abandonButton, discardKeptButton } from './unused-files';
import { undeleteButton } from './vm/deleted';
import { changeButton, copyButton, withCode } from './widgets';

const PAGES: [command: RegExp, segment: string, label: string][] = [
  [/^events/, 'events', 'Show events'], [/^(usage|balance|advise)/, 'planning', 'Open planning'], [/^fleet status/, 'fleet', 'Open the fleet'],
  [/^compliance vulnerabilities/, 'vulnerabilities', 'Show vulnerabilities'],
  [/^audit ls/, 'audit', 'Open the audit trail'], [/^cert ls/, 'certificates', 'Show certificates'], [/^compliance/, 'compliance', 'Show violations'],
  [/^encryption status/, 'encryption', 'Show encryption'], [/^site (fail|sync)/, 'recovery-plans', 'Open the recovery plans'],
  [/^node (update|versions)/, 'host-updates', 'Open updates'],
  [/^site resume/, 'power', 'Open power controls'], [/^timing/, 'nodes', 'Show timing'],
];

/** These commands print what the page of the alert's object shows. */
const SHOWS_OBJECT = /^(\S+ show|network ls|node disks(?!.* --)|simulate fail)\b/;

function linkButton(label: string, address: string): Child {
  return h('a.button', { key: label, href: address }, label);
}

function commandsIn(text: string): string[] {
  return [...text.matchAll(/`kedge ([^`]*)`/g)].map(([, command = '']) => command);
}

function controlFor(command: string, name: string, status: Status): Child {
  const [noun = '', verb = '', argument] = command.split(' ');
  const page = PAGES.find(([pattern]) => pattern.test(command));
  if (page) return linkButton(page[2], href(page[1]));
  if (command === `backup key export ${name}`) return hasRole('admin') && changeButton('Download key', () => downloadKey(name));
  if (verb === 'discard-kept' && argument) return discardKeptButton(argument);
  if (verb === 'abandon' && argument) return abandonButton(argument);
  if (command.startsWith('pool import')) return linkButton('Show files', pageOf('node', name, 'storage'));
  if (argument !== name) return null;
  if (noun === 'edit') return kindNamed(verb) && canWrite(verb) && linkButton('Edit', pageOf(verb, name, 'edit'));
  if (command.startsWith('backup run')) return canWrite('vm') && changeButton('Back up now', () => backUp(name));
  if (command.startsWith('backup release')) return hasRole('admin') && changeButton('Release hold', () => release({ vm: name }));
  if (command.startsWith('backup resume')) return resumeButton(name);
  if (command.startsWith('snapshot adopt')) return hasRole('admin') && changeButton('Use older copy', () => adopt(name));
  if (command.startsWith('vm logs')) return canWrite('vm') && linkButton('Show log', pageOf('vm', name, 'log'));
  return actionButton(noun, verb, name, status);
}

function actionButton(kind: string, action: string, name: string, status?: Status): Child {
  const lists: Record<string, { name: string }[] | undefined> = { vm: status?.vms, node: status?.nodes, volume: status?.volumes };
  return actionButtons(kind, (lists[kind] ?? [{ name }]).filter(object => object.name === name), action)[0];
}

/** The requests that are no action on an object's page. */
const REQUESTS: Record<string, (name: string) => Child> = {
  'backup.export_key': name => hasRole('admin') && changeButton('Download key', () => downloadKey(name)),
  'backup.run': name => canWrite('vm') && changeButton('Back up now', () => backUp(name)),
  'job.show': name => linkButton('Show tasks', pageOf('job', name)),
  'site.cancel_reboot': () => linkButton('Open power controls', href('power')),
  'site.resume': () => linkButton('Open power controls', href('power')),
  'vm.undelete': undeleteButton,
};

/** The button opens the action's own dialog, which explains it and asks for its parameters. */
function requestButton({ method, params }: Remedy): Child {
  const name = String(params.name ?? ''), [kind = '', action = ''] = String(method).split('.');
  const special = REQUESTS[String(method)];
  return special ? special(name) : name && actionButton(kind, action, name, state.status);
}

whenRemedy(requestButton);

function shortcut({ code, object }: Alert): Child {
  if (code === 'vm-not-responding') return canWrite('vm') && linkButton('Show screen', pageOf('vm', object, 'screen'));
  if (code === 'node-down') return taskButton('replace-node', {}, { node: object });
  if (['disk-errors', 'disk-failing', 'pool-errors'].includes(code)) return clearErrorsButton(object);
  return ['vm-not-running', 'vm-address-mismatch', 'vm-file-system-full'].includes(code) && canWrite('vm') && linkButton('Change hardware', pageOf('vm', object, 'hardware'));
}

/** `page` shows the alert's object. */
export function remedyView(alert: Alert, status: Status, page: string | undefined, hasLink: boolean, lastAction: Child): Child {
  const remedy = alert.remedy ?? '', commands = commandsIn(remedy);
  const control = (command: string): Child => controlFor(command, alert.object, status);
  // Options such as --accept-data-loss come with precautions, which must stay visible.
  const isCovered = (command: string): boolean => (!command.includes(' --') && !!control(command)) || (!!page && SHOWS_OBJECT.test(command));
  const advice = remedy.split(/; (?!--)/).filter(clause => !clause.includes('`kedge ') || !commandsIn(clause).every(isCovered)).join('; ');
  const text = (words: string): Child => h('p', {}, withCode(capitalize(words)), ' ', commandsIn(words).length === 1 && copyButton(forSite(`kedge ${commandsIn(words)[0]}`)));
  return h('div.remedy', {}, advice && text(advice), h('div.actions', {},
    hasLink && page && linkButton(`Open ${alert.object}`, page), shortcut(alert), commands.map(control), lastAction,
    advice !== remedy && h('details', {}, h('summary', {}, 'With the CLI'), text(remedy))));
}
