// SPDX-License-Identifier: Apache-2.0
// Modal dialogs and transient messages.
import { whenWaiting } from './api';
import { Child, h, redraw, VNode } from './dom';
import { failureParts, failureView, hasControl, Repeat } from './failure';
import { Objects, pin } from './namesake';
import { Bulk, Preview, Request } from './preview';
import { button, copyButton, icon, withUnseenErrors } from './widgets';

const TOAST_MS = 5000;

/** A result of `submit`: the dialog has more to show. */
export const STAY_OPEN = Symbol();

interface Prompt {
  title: string;
  /** The objects that `submit` addresses by name. */
  about?: Objects;
  body(): Child;
  confirm: string | (() => string);
  isDestructive?: boolean;
  /** What `submit` would request with the present values. The dialog shows its dry run. */
  request?(): Request | Bulk | undefined;
  /** The dialog closes when this succeeds, and shows the error otherwise. */
  submit(): Promise<unknown>;
  /** True if the body shows the error at its field. */
  mark?(error: unknown): boolean;
}

interface Dialog { id: number; label: string; view(): Child; element?: HTMLDialogElement }

let current: Dialog | undefined;
let toasts: { id: number; text: Child; isError: boolean; topic?: string }[] = [];
let lastId = 0;

export function closeDialog(): void {
  current?.element?.close(); // restores the focus
  current = undefined;
  redraw();
}

export function openDialog(label: string, view: () => Child): void {
  closeDialog();
  current = { id: ++lastId, label, view };
}

export function ask(prompt: Prompt): void {
  const checkObjects = prompt.about && pin(prompt.about);
  const preview = new Preview();
  let error: unknown, isBusy = false;
  const submit: Repeat = async send => {
    const own = current;
    isBusy = true;
    error = undefined;
    try {
      await checkObjects?.();
      if (await send(() => prompt.submit()) !== STAY_OPEN && current === own) closeDialog();
    } catch (failure) {
      preview.noteFailure();
      if (current !== own) toastFailure(failure);
      else if (hasControl(failure, submit) || !prompt.mark?.(failure)) error = failure;
    }
    isBusy = false;
  };
  const onsubmit = (): unknown => submit(requests => requests());
  // A double click must not confirm a warning that its first click has brought up.
  const onclick = (event: MouseEvent): unknown => event.detail > 1 && event.preventDefault();
  openDialog(prompt.title, () => h('form', { onsubmit },
    h('h2', {}, prompt.title), withUnseenErrors(prompt.body), !isBusy && preview.view(prompt.request?.()), error !== undefined && failureView(error, submit),
    h('div.actions', {}, button('Cancel', closeDialog),
      h('button', { class: prompt.isDestructive ? 'danger' : 'primary', disabled: isBusy, onclick },
        typeof prompt.confirm === 'string' ? prompt.confirm : prompt.confirm()))));
}

/** Shows a credential that the server does not return again. */
export function showOnce(title: string, secret: string, explanation: Child): void {
  openDialog(title, () => [
    h('h2', {}, title), explanation,
    h('div.secret', {}, h('code', {}, secret), copyButton(secret)),
    h('p.soft', {}, 'Copy it now. It is not shown again.'),
    h('div.actions', {}, button('Done', closeDialog, { class: 'primary' })),
  ]);
}

function dismiss(id: number): void {
  toasts = toasts.filter(other => other.id !== id);
  redraw();
}

/** Errors stay until they are dismissed. A message replaces the previous one with the same `topic`. */
export function toast(text: Child, isError = false, topic?: string): void {
  const id = ++lastId;
  toasts = [...toasts.filter(other => !topic || other.topic !== topic).slice(-3), { id, text, isError, topic }];
  if (!isError) setTimeout(() => dismiss(id), TOAST_MS);
  redraw();
}

export function toastFailure(error: unknown): void {
  toast(failureParts(error), true);
}

function dialogView(dialog: Dialog): VNode {
  return h('dialog', {
    key: `dialog${dialog.id}`, 'aria-label': dialog.label,
    mount: element => (dialog.element = element as HTMLDialogElement).showModal(),
    onmousedown: ({ target }: MouseEvent) => target === dialog.element && dialog.element.querySelector('.search') && closeDialog(), // a phone has no Esc key
    onclose: () => current === dialog && closeDialog(),
  }, dialog.view());
}

export function overlays(): Child {
  return [
    current && dialogView(current),
    h('div.toasts', { 'aria-live': 'polite' }, toasts.map(({ id, text, isError }) =>
      h('div.toast', { key: String(id), class: isError && 'bad' }, h('span', {}, text),
        button(icon('close'), () => dismiss(id), { class: 'plain', 'aria-label': 'Dismiss' })))),
  ];
}

whenWaiting(reason => toast(`Keep this page open: ${reason}.`));
