// SPDX-License-Identifier: Apache-2.0
// Creates or changes an object with a form or as YAML. Every change is previewed with a dry run, and is conditional on
// the revision that the user saw.
import { ApiError, call, messageOf, path, send } from './api';
import { toast } from './dialog';
import { fromDraft, isEqual, itemsOf, KEPT, mapValues, singletonName, toDraft, toYaml, valueAt } from './document';
import { Child, h, redraw, VNode } from './dom';
import { failureView, hasControl, Repeat, Send } from './failure';
import { Fault, locate } from './fault';
import { words } from './format';
import { formView, labelled, mapping, Slot, VM_MAIN_FIELDS } from './form';
import { merge } from './merge';
import { checkIdentity } from './namesake';
import { effectsView, effectText, unseenWarnings } from './outcome';
import { namesOf, resources } from './query';
import { go, listOf, pageOf } from './route';
import { invalidate, kindNamed, obstacle, presetDiskSize, state } from './state';
import { Change, Changes, Doc, Json, Kind, Plan, Resource } from './types';
import { button, changeButton, empty, note, plainBadge, segmented } from './widgets';

const SET_LABEL = 'vm-set';
const TAKES_EFFECT: Record<string, string> = { 'at once': 'immediately', 'next start': 'at the next start',
  'first boot': 'at the first boot only' };

function presetVm(): Doc {
  return { memory: state.presets.memory, disks: [{ name: 'root', size: presetDiskSize() }] };
}

/** Optional refinements. A kind without them gets all its fields, in the schema's order. */
const LAYOUTS: Record<string, { main(): string[]; initial?(preset: string): Doc; refersTo?: Record<string, string> }> = {
  vm: {
    main: () => ['name', ...namesOf('project').length > 1 ? ['project'] : [], ...VM_MAIN_FIELDS],
    initial: presetVm,
  },
  'vm-set': {
    main: () => ['name', 'count', 'description', 'template'],
    initial: () => ({ template: presetVm() }),
  },
  'load-balancer': {
    main: () => ['name', 'address', 'description', 'match-labels', 'ports', 'backend-network', 'check'],
    initial: set => ({ ports: [{}], ...set && { 'match-labels': { [SET_LABEL]: set } } }),
  },
  network: {
    main: () => ['name', 'description', 'managed', 'subnet', 'uplink', 'bridge', 'vlan'],
  },
  'backup-target': {
    main: () => ['name', 'type', 'path', 'url', 'prefix', 'region', 'account', 'secret', 'key'],
  },
  'backup-policy': {
    main: () => ['name', 'target', 'schedule', 'interval', 'window', 'vms', 'match-labels', 'keep', 'drill'],
    refersTo: { vms: 'vm' },
  },
  'recovery-plan': {
    main: () => ['name', 'target', 'peer', 'description', 'vms', 'networks'],
  },
};

/** Offers the VM sets, whose members have a label with the set's name. */
function backendsField(slot: Slot): Child {
  const labels = (slot.value ?? {}) as Doc, sets = namesOf('vm-set'), schema = { title: 'VM set', description: 'send the traffic to its members' };
  const choose = (set: string): void => slot.set(mapValues({ ...labels, [SET_LABEL]: set || undefined }, value => value));
  return h('div.full.fields', {},
    sets.length > 0 && labelled({ ...slot, path: 'set', schema, isRequired: false }, h('select', {
      id: 'field-set', name: 'set', value: labels[SET_LABEL] ?? '', onchange: event => choose(event.target.value),
    }, h('option', { value: '' }, 'None'), sets.map(set => h('option', { key: set, value: set }, set)))),
    mapping(slot));
}

/** The server writes a list item or a group as in YAML, on one line. */
function valueText(text: string): string {
  return /^[[{].*[\]}]$/s.test(text) ? text.replace(/(, )?\bslot: \d+/g, '').replace(/}, {/g, '; ').replace(/^[[{]+|[\]}]+$/g, '')
    .replace(/(^|[,;] |{)([a-z-]+): /g, (_, before: string, key: string) => `${before}${words(key)} `) || 'none' : text;
}

function diffView(change: Change): Child {
  const fields = change.fields ?? [];
  return fields.length > 0 && h('div.scroll', {}, h('table.diff', {},
    h('thead', {}, h('tr', {}, ['Field', 'Current', 'New', 'Takes effect'].map(name => h('th', { scope: 'col' }, name)))),
    h('tbody', {}, fields.map(({ field, from, to, counts }) => h('tr', {},
      h('td', {}, h('code', {}, field)),
      h('td.text', {}, from !== null && h('del', {}, valueText(from))),
      h('td.text', {}, to !== null && h('ins', {}, valueText(to))),
      h('td', {}, field.startsWith('template.') ? 'in new members' : TAKES_EFFECT[counts] ?? counts))))));
}

export function changeView(change: Change): VNode {
  const verb = { create: 'Create', update: 'Update', none: 'No changes to' }[change.action];
  return h('div.change', {},
    h('h3', {}, plainBadge(change.action === 'none' ? 'off' : 'good', `${verb} ${words(change.kind)} ${change.name}`)),
    diffView(change),
    !!change.networks?.length && h('p', {}, `The VM gets a NIC in ${change.networks.join(', ')}.`),
    change.taken?.map(({ disk, volume, firmware }) => note('warn', firmware
      ? `The VM reuses the existing volume ${volume} with its UEFI variables and TPM.`
      : `Disk ${disk} reuses the existing volume ${volume} with its data.`)));
}

function reveal(element: HTMLElement): void {
  element.focus({ preventScroll: true });
  element.scrollIntoView({ block: 'nearest' });
}

/** Selects the line of the YAML text that an error names. */
function revealError(element: HTMLElement, error: unknown): void {
  const line = error instanceof ApiError ? error.line : 0, input = document.querySelector<HTMLTextAreaElement>('textarea.yaml');
  reveal(element);
  if (!line || !input) return;
  const text = input.value.split('\n').slice(0, line).join('\n');
  input.setSelectionRange(text.lastIndexOf('\n') + 1, text.length);
  input.focus({ preventScroll: true });
}

export function yamlInput(text: string, set: (text: string) => void, placeholder = ''): VNode {
  return h('textarea.yaml', {
    name: 'yaml', 'aria-label': 'YAML', value: text, placeholder, spellcheck: 'false', autocapitalize: 'off', wrap: 'off',
    rows: Math.min(30, Math.max(14, text.split('\n').length + 1)), oninput: event => set(event.target.value),
  });
}

/** The two steps of a change: a dry run, then the same request for real. Any edit discards the preview. */
export class Review {
  /** The error or the warning that the form shows at its field. */
  fault?: Fault;
  private changes?: Change[];
  private plan?: Plan;
  private error?: unknown;
  private isBusy = false;
  private reviewed = '';
  /** Sends the change with the consents that the user has given for its preview. */
  private send: Send = requests => requests();
  private readonly repeat: Repeat = send => {
    this.send = send;
    return this.run(true);
  };

  constructor(private readonly target: {
    /** Identifies what would be sent. */
    content(): string;
    submit(isDryRun: boolean): Promise<Plan & { changes: Change[] }>;
    done(changes: Change[]): void;
    /** Returns a view for errors that it can resolve. */
    recover?(error: unknown): Child;
    locate?(error: unknown): Fault | undefined;
  }) {}

  async run(isDryRun: boolean): Promise<void> {
    if (this.isBusy) return;
    const content = this.target.content();
    this.isBusy = true;
    this.error = this.fault = undefined;
    try {
      const { changes, ...plan } = await this.send(() => this.target.submit(isDryRun));
      const warnings = isDryRun ? [] : unseenWarnings(plan, this.plan);
      if (warnings.length > 0) toast(warnings.join(' '), true);
      this.plan = plan;
      this.changes = isDryRun ? changes : undefined;
      this.reviewed = content;
      const warning = isDryRun && plan.effects?.find(({ field }) => field);
      if (warning) this.fault = { path: String(warning.field), text: effectText(warning), isWarning: true };
      if (!isDryRun) {
        this.send = requests => requests();
        invalidate();
        this.target.done(changes);
      }
    } catch (error) {
      this.fail(error);
    }
    this.isBusy = false;
  }

  fail(error: unknown): void {
    this.error = error;
    this.fault = error && !this.target.recover?.(error) && !hasControl(error, this.repeat) ? this.target.locate?.(error) : undefined;
    this.changes = undefined;
  }

  view(inputs: Child, cancel: string): VNode {
    const changes = this.reviewed === this.target.content() ? this.changes : undefined;
    const canApply = changes?.some(change => change.action !== 'none');
    // The button takes the place of "Preview changes", so a double click must not reach it.
    const apply = (event: MouseEvent): unknown => event.detail < 2 && this.run(false);
    return h('form.editor', { onsubmit: () => this.run(true), novalidate: true },
      inputs,
      !!this.error && !this.fault && h('div', { tabindex: -1, mount: element => revealError(element, this.error) },
        this.target.recover?.(this.error) || failureView(this.error, this.repeat)),
      changes && h('section.review', { tabindex: -1, 'aria-label': 'Preview', mount: reveal }, changes.map(changeView),
        effectsView(this.plan)),
      h('div.actions.footer', {},
        canApply ? changeButton('Apply', apply, { class: 'primary', disabled: this.isBusy })
          : h('button.primary', { disabled: this.isBusy || !!obstacle(), title: obstacle() }, 'Preview changes'),
        h('a.button', { href: cancel }, 'Cancel')));
  }
}

export class Editor {
  private mode: 'form' | 'yaml' = 'form';
  private base: Doc;
  private draft: Doc;
  private stored?: { yaml: string; etag: string } & Pick<Resource, 'uid' | 'revision'>;
  private loadError = '';
  private yaml = '';
  private yamlAtStart = '';
  /** The text of cloud-init files, by the path that the draft gives them. */
  private files: Record<string, string> = {};
  private isSaved = false;
  private suggested: Json;
  private conflicts: string[] = [];
  private readonly review: Review = new Review({
    content: () => JSON.stringify([this.mode === 'yaml' ? this.yaml : this.draft, this.files, this.stored?.etag]),
    submit: isDryRun => this.submit(isDryRun),
    done: changes => this.finish(changes),
    recover: error => this.conflictView(error),
    locate: error => this.mode === 'form' ? locate(error, this.draft, this.base, this.kind.schema) : undefined,
  });

  /** Without a name, creates an object. */
  constructor(private readonly kind: Kind, private readonly name?: string, preset = '') {
    this.base = { kind: kind.kind, name: singletonName(kind) ?? '', ...LAYOUTS[kind.kind]?.initial?.(preset) };
    this.draft = toDraft(this.base) as Doc;
    if (name) this.load(false).catch(error => this.loadError = messageOf(error)).finally(redraw);
  }

  isDirty(): boolean {
    return !this.isSaved && (this.isFormEdited() || this.isYamlEdited());
  }

  private isFormEdited(): boolean {
    return !isEqual(fromDraft(this.base, this.kind.schema), this.document());
  }

  private isYamlEdited(): boolean {
    return this.mode === 'yaml' && this.yaml !== this.yamlAtStart;
  }

  private document(): Doc {
    return fromDraft(this.draft, this.kind.schema) as Doc;
  }

  private async load(keepsEdits: boolean): Promise<void> {
    const url = path(this.kind.path, this.name ?? '');
    const yaml = await send('GET', url, { headers: { Accept: 'application/yaml' } });
    const json = await send('GET', url);
    if (yaml.etag !== json.etag) return this.load(keepsEdits);
    const { spec, uid, revision } = JSON.parse(json.text) as Resource;
    if (keepsEdits) checkIdentity(this.name ?? '', this.stored?.uid, uid);
    const theirs = toDraft(spec, this.kind.schema) as Doc;
    const keepsYaml = keepsEdits && this.isYamlEdited();
    const { merged, conflicts } = merge([this.base, this.draft, theirs], this.kind.schema);
    this.draft = toDraft(keepsEdits ? merged : theirs) as Doc;
    this.conflicts = keepsEdits && !keepsYaml ? conflicts : [];
    this.base = theirs;
    this.stored = { yaml: yaml.text, etag: json.etag, uid, revision };
    if (!keepsEdits) this.files = {};
    if (!keepsYaml) this.resetYaml();
  }

  private resetYaml(): void {
    this.yaml = this.yamlAtStart = this.stored && !this.isFormEdited() ? this.stored.yaml : toYaml(this.document());
  }

  private switchTo(mode: 'form' | 'yaml'): void {
    if (mode === this.mode) return;
    if (this.isYamlEdited() && !confirm('The form cannot show changes made in YAML. Discard them?')) return;
    this.mode = mode;
    this.resetYaml();
  }

  /** Only this route accepts files. It applies any documents, so a dry run must first tell which object a text defines. */
  private async submitWithFiles(isDryRun: boolean): Promise<Changes> {
    const { kind } = this.kind, revision = this.stored ? this.stored.revision : 0;
    const request = { documents: this.isYamlEdited() ? this.yaml : [this.document()], files: { ...this.files } };
    const apply = (options: Doc): Promise<Changes> => call('POST', path('apply'), { json: { ...request, ...options } });
    const [object, ...others] = typeof request.documents === 'string' ? (await apply({ dry_run: true })).changes : request.documents;
    if (!object || others.length > 0 || object.kind !== kind || object.name !== (this.name ?? object.name)) {
      throw new Error(`The text must define only ${this.name ? `the ${words(kind)} ${this.name}` : `one ${words(kind)}`}. For other objects, use Apply YAML.`);
    }
    return apply({ preconditions: revision === null ? undefined : [{ kind, name: object.name, revision }], dry_run: isDryRun });
  }

  private submit(isDryRun: boolean): Promise<Changes> {
    if (Object.keys(this.files).length > 0) return this.submitWithFiles(isDryRun);
    const json = this.document();
    const url = (this.name ? path(this.kind.path, this.name) : path(this.kind.path)) + (isDryRun ? '?dry_run=true' : '');
    return call(this.name ? 'PUT' : 'POST', url, {
      ...this.mode === 'yaml' ? { yaml: this.yaml } : { json },
      headers: this.stored?.etag ? { 'If-Match': this.stored.etag } : {},
    });
  }

  private finish(changes: Change[]): void {
    const name = this.name ?? changes[0]?.name ?? '';
    this.isSaved = true;
    toast(`${this.name ? 'Updated' : 'Created'} ${words(this.kind.kind)} ${name}`);
    go(pageOf(this.kind.kind, name));
  }

  private async resolveConflict(keepsEdits: boolean): Promise<void> {
    try {
      await this.load(keepsEdits);
      if (keepsEdits) await this.review.run(true);
      else this.review.fail(undefined);
    } catch (error) {
      this.review.fail(error);
    }
  }

  private conflictView(error: unknown): Child {
    const isConflict = error instanceof ApiError && (error.status === 412 || error.detail === 'modified');
    return isConflict && !!this.name && note('warn',
      h('p', {}, h('strong', {}, `${this.name} was changed after you opened it. `), 'Nothing was applied. ',
        this.isYamlEdited() ? 'Your text replaces the whole definition, so check the preview for changes that it would undo.'
          : 'Your edits can be merged with the current definition.'),
      h('div.actions', {}, button(this.isYamlEdited() ? 'Preview the replacement' : 'Keep my edits and preview', () => this.resolveConflict(true)),
        button('Discard my edits', () => this.resolveConflict(false))));
  }

  /** A new load balancer reaches a set's members in the network of their first NIC, unless the user has chosen one. */
  private suggestBackendNetwork(): void {
    const sets = kindNamed('vm-set'), set = this.kind.kind === 'load-balancer' && !this.name && valueAt(this.draft, `match-labels.${SET_LABEL}`);
    const nics = itemsOf(set && sets && resources(sets).data?.find(({ name }) => name === set)?.spec || {}, 'template.networks').map(nic => nic.network);
    const network = nics.includes(this.draft.network ?? 'lan') ? undefined : nics[0];
    if (network === this.suggested) return;
    if (this.draft['backend-network'] === this.suggested) this.draft['backend-network'] = network;
    this.suggested = network;
  }

  /** A resource file names a path here. A browser has no such file, so the form takes its text. */
  private fileField(slot: Slot): VNode {
    const description = `the text of the ${slot.name}${slot.value === KEPT ? '; the stored text is not shown' : ''}`;
    const original = valueAt(this.base, slot.path);
    return labelled({ ...slot, schema: { description } }, h('textarea', {
      id: `field-${slot.path}`, name: slot.path, rows: 4, spellcheck: 'false',
      value: slot.value === slot.name ? this.files[slot.name] : '',
      placeholder: slot.value === KEPT ? 'unchanged' : slot.name === 'user-data' ? '#cloud-config' : '',
      oninput: ({ target: { value } }) => {
        if (value) this.files[slot.name] = value;
        else delete this.files[slot.name];
        slot.set(value ? slot.name : original);
      },
    }));
  }

  /** Likewise, a browser cannot resolve a relative path. */
  private bootField(slot: Slot): VNode {
    const description = `absolute path of the ${slot.name} on every node; ${KEPT} keeps an uploaded file`;
    return labelled({ ...slot, schema: { description } }, h('input', {
      id: `field-${slot.path}`, name: slot.path, value: slot.value ?? '', oninput: event => slot.set(event.target.value),
    }));
  }

  view(): Child {
    if (this.name && !this.stored) return this.loadError ? note('bad', this.loadError) : empty('Loading…');
    const file = (slot: Slot): Child => this.fileField(slot), boot = (slot: Slot): Child => this.bootField(slot);
    const custom = {
      'cloud-init.user-data': file, 'cloud-init.meta-data': file, 'boot.kernel': boot, 'boot.initrd': boot,
      ...singletonName(this.kind) && { name: () => null }, ...this.kind.kind === 'load-balancer' && { 'match-labels': backendsField },
    };
    const layout = LAYOUTS[this.kind.kind];
    this.suggestBackendNetwork();
    return this.review.view([
      segmented('Editor', [['form', 'Form'], ['yaml', 'YAML']], this.mode, mode => this.switchTo(mode as 'form' | 'yaml')),
      this.mode === 'yaml' ? yamlInput(this.yaml, text => this.yaml = text)
        : formView(this.draft, this.kind.schema, { isNew: !this.name, custom, refersTo: layout?.refersTo, fault: this.review.fault }, layout?.main()),
      this.conflicts.length > 0 && note('warn', `Someone else has also changed ${this.conflicts.join(', ')}. The form now has their version; edit it again if necessary.`),
    ], this.name ? pageOf(this.kind.kind, this.name) : listOf(this.kind.kind));
  }
}
