// SPDX-License-Identifier: Apache-2.0
// The dialog that leads through a wizard's steps. The answers are kept here, so they outlast errors, a lost connection
// and a new login.
import { messageOf } from '../api';
import { toast } from '../dialog';
import { KEPT } from '../document';
import { Child, h, redraw, VNode } from '../dom';
import { failureView, hasControl, Repeat, Send } from '../failure';
import { faultyField } from '../fault';
import { capitalize, withLocalTimes, words } from '../format';
import { unseenWarnings } from '../outcome';
import { go } from '../route';
import { invalidate, obstacle } from '../state';
import { Changes } from '../types';
import { button, icon, note, withCode } from '../widgets';
import { Answers, Field, fieldView, problemOf } from './fields';
import { Review, reviewView } from './review';
import { isTransient, Work } from './work';

/** A string begins a step with that title. An element is shown between the fields. */
export type Questions = Generator<string | Field | VNode, void>;

export interface Outcome {
  name: string | undefined;
  message?: string;
  /** The address to open. */
  page?: string;
  /** Keeps the dialog open with this content, below the message. */
  view?(): Child;
}

export interface Wizard {
  title: string;
  confirm: string;
  /** Runs for each redraw. `answers` has the answer to a field as soon as that field has been yielded. */
  questions(answers: Answers): Questions;
  /** Gets the answers without their secrets. A wizard without a review is a plain dialog. */
  review?(answers: Answers): Review;
  /** Asks the cluster before the review, and changes nothing. */
  plan?(answers: Answers): Promise<Changes | undefined>;
  run(answers: Answers, work: Work): Promise<Outcome>;
}

interface Step { title: string; items: (Field | VNode)[]; fields: Field[] }
interface Form { steps: Step[]; answers: Answers; masked: Answers }

/** A wizard can open another one above itself. */
let dialogs: WizardDialog[] = [];
let lastId = 0;

class WizardDialog {
  private readonly id = `wizard${++lastId}`;
  private readonly work = new Work();
  private element?: HTMLDialogElement;
  private position = 0;
  private errors: Answers = {};
  private failure: unknown;
  /** Fixed from the review on, so that a default that follows the cluster cannot change what the user confirms. */
  private reviewed?: { form: Form; review?: Review; plan?: Changes };
  private outcome?: Outcome;
  private phase: 'asking' | 'planning' | 'running' | 'background' = 'asking';
  private isEdited = false;
  /** Adds the user's consent, which holds only for the request that was refused. */
  private send: Send = requests => requests();
  /** The position that the last attempt was to reach. */
  private goal = 0;
  private readonly repeat: Repeat = send => {
    this.send = send;
    return this.moveTo(this.goal);
  };

  constructor(private readonly wizard: Wizard, private readonly typed: Answers, private readonly resolve: (name?: string) => void) {}

  isDirty(): boolean {
    return this.phase !== 'asking' || (this.isEdited && !this.outcome);
  }

  private textOf({ name, initial, options, type }: Field): string {
    const text = this.typed[name] ?? initial ?? '';
    return !options || type === 'checks' || options.some(([value]) => value === text) ? text : '';
  }

  private form(): Form {
    if (this.reviewed) return this.reviewed.form;
    const steps: Step[] = [], answers: Answers = {}, masked: Answers = {};
    let step: Step | undefined;
    for (const item of this.wizard.questions(answers)) {
      if (typeof item === 'string') {
        steps.push(step = { title: item, items: [], fields: [] });
        continue;
      }
      step?.items.push(item);
      if (item instanceof VNode) continue;
      const isSecret = item.type === 'password', value = (isSecret || item.isExact ? this.textOf(item) : this.textOf(item).trim()) || undefined;
      step?.fields.push(item);
      answers[item.name] = value;
      masked[item.name] = value && (isSecret ? KEPT : item.mask?.(value) ?? value);
    }
    return { steps, answers, masked };
  }

  private focus(): void {
    const target = ['[aria-invalid]', '.wizard-failure', '.wizard-fields :is(input:not([type=radio]), input:checked, select)', '.wizard-body']
      .map(selector => this.element?.querySelector<HTMLElement>(selector)).find(Boolean);
    target?.closest('details')?.setAttribute('open', '');
    target?.focus();
    target?.closest('.wizard-fields > *')?.scrollIntoView({ block: 'nearest' });
  }

  private show(position: number): void {
    if (position < this.form().steps.length) this.reviewed = undefined;
    this.position = position;
    redraw();
    queueMicrotask(() => this.focus());
  }

  /** Shows the first step before `end` that has an error, if any. */
  private validate({ steps, answers }: Form, end: number): boolean {
    this.errors = {};
    this.failure = undefined;
    return steps.slice(0, end).every(({ fields }, position) => {
      for (const field of fields) this.errors[field.name] = problemOf(field, answers[field.name]) || undefined;
      const isValid = fields.every(field => !this.errors[field.name]);
      if (!isValid) this.show(position);
      return isValid;
    });
  }

  /** Marks the error's field. After a failure of an outside server, which has none, shows the step that describes that server. */
  private fail(error: unknown): void {
    const message = withLocalTimes(messageOf(error)).replace(/^document \d+: /, ''), key = faultyField(error), { steps } = this.form();
    const fields = steps.flatMap((step, position) => step.fields.map(field => ({ ...field, position })));
    const culprit = key ? fields.find(({ about }) => about?.test(key)) : undefined;
    const isOutside = this.phase !== 'planning' && !key && !isTransient(error) && !this.work.abort?.signal.aborted;
    if (hasControl(error, this.repeat)) this.failure = error;
    else if (culprit) this.errors[culprit.name] = capitalize(message.replace(/^(vm '\S+': )?([a-z.-]+: )?/, ''));
    else this.failure = capitalize(message);
    this.show(this.failure === error ? this.position : (culprit ?? fields.find(({ isRemote }) => isOutside && isRemote))?.position ?? this.position);
  }

  private async attempt(phase: 'planning' | 'running', action: () => Promise<void>): Promise<void> {
    this.phase = phase;
    this.failure = undefined;
    this.work.begin('Applying');
    try {
      await this.work.cleanUp();
      await this.send(action);
    } catch (error) {
      invalidate();
      this.fail(error);
    }
    this.phase = 'asking';
  }

  private warnings(): VNode[] {
    return unseenWarnings(this.work.result, this.reviewed?.plan).map(text => note('warn', text));
  }

  private async run(form: Form): Promise<void> {
    const outcome = this.outcome = await this.wizard.run(form.answers, this.work);
    invalidate();
    if (outcome.view || this.warnings().length > 0) return this.show(this.position);
    if (outcome.message) toast(outcome.message);
    this.close();
  }

  private async moveTo(position: number): Promise<void> {
    const form = this.form(), { review, plan } = this.wizard;
    if (this.phase !== 'asking' || position === this.position) return;
    this.goal = position;
    if (this.reviewed && position > this.position) return this.attempt('running', () => this.run(form));
    if (!this.validate(form, position > this.position ? position : 0)) return;
    if (position < form.steps.length) return this.show(position);
    if (!review) return this.attempt('running', () => this.run(form));
    await this.attempt('planning', async () => {
      this.reviewed = { form, plan: await plan?.(form.answers), review: review(form.masked) };
      this.show(position);
    });
  }

  private close(): void {
    dialogs = dialogs.filter(other => other !== this);
    this.element?.close(); // restores the focus
    for (const { kind, name } of this.work.leftovers) toast(`The unfinished ${words(String(kind))} ${name} remains. Delete it on its page.`, true);
    if (this.outcome?.page && this.phase !== 'background') go(this.outcome.page);
    this.resolve(this.outcome?.name);
    redraw();
  }

  /** Work that is running continues, and the dialog returns if it fails. */
  private dismiss(): void {
    if (this.phase === 'running') {
      this.phase = 'background';
      toast(`${this.work.activity}. Keep this browser tab open.`);
    } else if (!this.isDirty() || confirm('Discard your entries?')) {
      this.close();
    } else if (!this.element?.open) {
      this.element?.showModal();
    }
  }

  private stepView({ items, fields }: Step): Child {
    const advanced = fields.filter(field => field.isAdvanced);
    const view = (field: Field): VNode => fieldView(`${this.id}-${field.name}`, field, this.textOf(field), this.errors[field.name], value => {
      this.typed[field.name] = value;
      this.errors[field.name] = undefined;
      this.isEdited = true;
    });
    return [
      h('div.wizard-fields', {}, items.map(item => item instanceof VNode ? item : !item.isAdvanced && view(item))),
      advanced.length > 0 && h('details', {}, h('summary', {}, 'More options'), h('div.wizard-fields', {}, advanced.map(view))),
    ];
  }

  private body({ steps, answers, masked }: Form): Child {
    const { outcome, reviewed, work } = this, step = steps[this.position];
    if (outcome) return [h('h3.wizard-result', {}, outcome.message), this.warnings(), outcome.view?.()];
    if (!reviewed?.review) return step && this.stepView(step);
    if (this.phase === 'running') return h('div.wizard-progress', {}, h('b', { role: 'status' }, `${work.activity}…`), h('div', {}, work.detail));
    return reviewView(reviewed.review, reviewed.plan, Object.keys(answers).some(name => answers[name] !== masked[name]));
  }

  private trail(titles: string[]): VNode {
    return h('ol.wizard-trail', { 'aria-label': 'Steps' }, titles.map((title, i) => h('li', { class: i < this.position && 'passed' },
      button(h('span', {}, title), () => this.moveTo(i), { 'aria-current': i === this.position && 'step', disabled: this.phase !== 'asking' }))));
  }

  private buttons(remaining: number): Child {
    const { abort } = this.work, isBusy = this.phase !== 'asking';
    if (this.outcome) return button('Done', () => this.close(), { key: 'done' });
    if (this.phase === 'running' && this.reviewed) {
      return abort && [button('Stop', () => abort.abort(), { key: 'stop' }), button('Continue in background', () => this.dismiss(), { key: 'hide' })];
    }
    return [
      this.position > 0 ? button('Back', () => this.moveTo(this.position - 1), { disabled: isBusy }) : button('Cancel', () => this.dismiss()),
      h('button.primary', {
        disabled: isBusy || (remaining === 0 && !!obstacle()),
        onclick: event => event.detail > 1 && !!this.reviewed && event.preventDefault(), // a double click must not skip the review
      }, remaining === 0 ? this.wizard.confirm : isBusy ? 'Checking…' : 'Next'),
    ];
  }

  view(): Child {
    if (this.phase === 'background') return null;
    const { title, review } = this.wizard, form = this.form(), titles = [...form.steps.map(step => step.title), ...review ? ['Review'] : []];
    return h('dialog.wizard', {
      key: this.id, class: review && !this.outcome && 'stepped', 'aria-label': title,
      mount: element => {
        (this.element = element as HTMLDialogElement).showModal();
        this.focus();
      },
      onclose: () => dialogs.includes(this) && this.dismiss(),
    }, h('form', { novalidate: true, onsubmit: () => this.moveTo(this.position + 1) },
      h('div.wizard-head', {}, h('h2', {}, title), button(icon('close'), () => this.dismiss(), { class: 'plain', 'aria-label': 'Close' })),
      review && !this.outcome && this.trail(titles),
      h('div.wizard-body', { key: `step${this.position}`, tabindex: -1 },
        !this.outcome && obstacle() && note('warn', `${obstacle()}. Your entries are kept.`),
        !!this.failure && h('div.wizard-failure', { tabindex: -1 },
          typeof this.failure === 'string' ? note('bad', withCode(this.failure)) : failureView(this.failure, this.repeat)),
        this.body(form)),
      h('div.wizard-buttons', {}, this.buttons(titles.length - 1 - this.position))));
  }
}

/** `create` gets the typed answers, in case the wizard has to set one itself. */
export function openWizard(create: (typed: Answers) => Wizard, preset: Answers = {}): Promise<string | undefined> {
  const typed = { ...preset };
  redraw();
  return new Promise(resolve => dialogs.push(new WizardDialog(create(typed), typed, resolve)));
}

export function hasOpenWizard(): boolean {
  return dialogs.some(dialog => dialog.isDirty());
}

export function wizardsView(): Child {
  return dialogs.map(dialog => dialog.view());
}
