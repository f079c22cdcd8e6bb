// SPDX-License-Identifier: Apache-2.0
// Sets up a receiver for alerts, and keeps it only if a test message is delivered.
import { rpc } from '../api';
import { pageOf } from '../route';
import { Doc } from '../types';
import { Answers, checkUrl, freeName, nameField, Option, YES } from './fields';
import { credentialField, secretFor } from './secret';
import { Questions, Wizard } from './wizard';
import { dryRun } from './work';

const PORTS: Answers = { starttls: '587', tls: '465', none: '25' };
const CHANNELS: Option[] = [['email', 'Email', 'Through your mail server'], ['webhook', 'Chat or webhook', 'Teams, Slack, Google Chat, ntfy or your own']];
const FORMATS: Option[] = [['', 'Detect from the URL'], ['teams', 'Teams'], ['slack', 'Slack'], ['google-chat', 'Google Chat'], ['ntfy', 'ntfy'], ['kedge', 'Kedge JSON']];
const SEVERITIES: Option[] = [
  ['warning', 'All alerts', 'Warnings, critical alerts and every incident'],
  ['critical', 'Critical alerts', 'Also failovers and power losses, but no warnings'],
];

function checkAddresses(text: string): string | false {
  return !text.split(',').every(address => /^[^\s@]+@[^\s@]+$/.test(address.trim())) && 'Use the form name@example.com.';
}

function* mailQuestions(answers: Answers): Questions {
  yield { name: 'to', label: 'To', example: 'ops@example.com, boss@example.com', isHalf: true, check: checkAddresses,
    about: /^to$/ };
  yield { name: 'from', label: 'From', example: 'kedge@example.com', isHalf: true, check: checkAddresses, about: /^from$/ };
  yield {
    name: 'host', label: 'SMTP server', example: 'mail.example.com', about: /^url$/, isRemote: true,
    check: host => !/^([\w.-]+|\[[\da-f:]+\])$/i.test(host) && 'Enter only a host name or an IP address.',
  };
  yield {
    name: 'security', label: 'Encryption', options: [['starttls', 'STARTTLS'], ['tls', 'TLS'], ['none', 'None']], initial: 'starttls', isHalf: true,
  };
  yield { name: 'port', label: 'Port', type: 'number', initial: PORTS[answers.security ?? ''], isHalf: true, check: port => Number(port) > 65535 && 'The highest port is 65535.' };
  yield { name: 'user', label: 'User name', isOptional: true, isHalf: true, about: /^(user|secret)$/ };
  yield credentialField({ name: 'password', label: 'Password', isOptional: !answers.user });
}

function* webhookQuestions(): Questions {
  yield {
    name: 'url', label: 'Webhook URL', example: 'https://hooks.slack.com/services/…', check: checkUrl,
    about: /^url$/, isRemote: true,
    mask: url => url.replace(/^(\w+:\/\/[^/?]+).+/, '$1/…'), // the path is the credential of most services
  };
  yield { name: 'format', label: 'Format', options: FORMATS, isOptional: true, isHalf: true };
  yield credentialField({ name: 'token', label: 'Bearer token', isOptional: true });
}

function urlOf({ url, security, host, port }: Answers): string {
  return url ?? `${security === 'tls' ? 'smtps' : 'smtp'}://${host}:${port}`;
}

function documents(answers: Answers): Doc[] {
  const { name, format, from, to, user, severity, security } = answers, secret = secretFor(`${name}-login`, answers.password ?? answers.token);
  return [
    ...secret ? [secret] : [],
    { kind: 'notification', name, url: urlOf(answers), format, from, to, ...security === 'none' && { starttls: false }, user, secret: secret?.name, severity,
      ...answers.summary && { summary: `daily at 07:00 ${Intl.DateTimeFormat().resolvedOptions().timeZone}` } },
  ];
}

export function setUpAlerts(): Wizard {
  return {
    title: 'Set up alerts', confirm: 'Set up alerts',
    *questions(answers) {
      yield 'Receiver';
      yield { name: 'channel', label: 'Send alerts by', type: 'cards', options: CHANNELS, initial: 'email' };
      yield* answers.channel === 'email' ? mailQuestions(answers) : webhookQuestions();
      yield 'Alerts';
      yield { name: 'severity', label: 'What to send', type: 'cards', options: SEVERITIES, initial: 'warning' };
      yield { name: 'summary', label: 'Also send a summary every day at 07:00', type: 'check', help: 'It lists the VMs, incidents and backups.' };
      yield nameField('notification', { initial: freeName('notification', answers.channel ?? '') });
      yield { name: 'test', label: 'Send a test message', type: 'check', initial: YES, help: 'If it cannot be delivered, nothing is kept.' };
    },
    plan: answers => dryRun({ documents: documents(answers) }),
    review: answers => ({
      summary: [
        ['To', answers.to], ['From', answers.from], ['Through', urlOf(answers)], ['Login', answers.user],
        ['Sends', answers.severity === 'critical' ? 'critical alerts' : 'all alerts'],
      ],
      definition: { documents: documents(answers) },
      after: [answers.test && 'Send a test message'],
      warnings: [answers.security === 'none' && `Messages ${answers.password ? 'and the password ' : ''}are sent unencrypted.`],
    }),
    async run(answers, work) {
      const { name = '', test } = answers;
      if (test) work.begin('Sending a test message');
      await work.trial(documents(answers), async () => test && rpc('notification.test', { name }));
      return { name, message: `Alerts are set up.${test ? ' Check that the test message has arrived.' : ''}`, page: pageOf('notification', name) };
    },
  };
}
