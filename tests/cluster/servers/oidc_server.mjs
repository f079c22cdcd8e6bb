// SPDX-License-Identifier: Apache-2.0
// Runs the npm package oidc-provider for oidc_servers.py, in a directory with config.json, cert.pem and key.pem.
// Its login page asks only for a user name. The paths below /test/ create tokens that the provider itself never would.
import crypto from 'node:crypto';
import fs from 'node:fs';
import https from 'node:https';
import { json, text } from 'node:stream/consumers';

const readConfig = () => JSON.parse(fs.readFileSync('config.json'));
const config = readConfig();
const { default: Provider } = await import(config.module);
const prefix = new URL(config.issuer).pathname;
const published = new Set(['main']);
const counts = {};

/** Keys are created on first use, and survive a restart. */
function keyNamed(kid) {
  const path = `${kid}.jwk`;
  if (!fs.existsSync(path)) {
    const { privateKey } = kid.startsWith('ec') ? crypto.generateKeyPairSync('ec', { namedCurve: 'P-256' })
      : crypto.generateKeyPairSync('rsa', { modulusLength: kid === 'weak' ? 1024 : 2048 });
    fs.writeFileSync(path, JSON.stringify(privateKey.export({ format: 'jwk' })));
  }
  return crypto.createPrivateKey({ key: JSON.parse(fs.readFileSync(path)), format: 'jwk' });
}

function sign({ header, claims, key }) {
  const encode = part => Buffer.from(typeof part === 'string' ? part : JSON.stringify(part)).toString('base64url');
  const input = `${encode(header)}.${encode(claims)}`;
  if (header.alg === 'none') return input + '.';
  if (header.alg === 'HS256') {
    const secret = crypto.createPublicKey(keyNamed(key)).export({ type: 'spki', format: 'pem' });
    return `${input}.${crypto.createHmac('sha256', secret).update(input).digest('base64url')}`;
  }
  const padding = header.alg === 'PS256' ? { padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 } : {};
  const options = { key: keyNamed(key), dsaEncoding: 'ieee-p1363', ...padding };
  return `${input}.${crypto.sign('sha256', Buffer.from(input), options).toString('base64url')}`;
}

// Okta's org server has the groups only at userinfo: https://github.com/okta/okta-developer-docs/issues/1778
function claimsOf(id, use) {
  const { users, dialect } = readConfig();
  const thin = dialect === 'okta' && use === 'id_token' ? { groups: undefined } : {};
  return { sub: id, preferred_username: id, ...users[id], ...thin };
}

const page = body => `<!doctype html><title>Provider</title><link rel="icon" href="data:,"><main>${body}</main>`;
const provider = new Provider(config.issuer, {
  clients: config.clients,
  jwks: { keys: [{ ...keyNamed('main').export({ format: 'jwk' }), kid: 'main' }] },
  cookies: { keys: ['test'] },
  claims: { openid: ['sub', 'amr'], profile: ['preferred_username', 'groups', 'roles'], teams: ['teams'] },
  ttl: { DeviceCode: () => readConfig().device?.ttl ?? 600 },
  conformIdTokenClaims: false,
  pkce: { required: () => true },
  features: { devInteractions: { enabled: false }, deviceFlow: { enabled: true } },
  interactions: { url: (_, interaction) => `${prefix}/interaction/${interaction.uid}` },
  renderError: (ctx, out) => { ctx.body = page(out.error); },
  findAccount: (_, id) => ({ accountId: id, claims: use => claimsOf(id, use) }),
});
// The package sends neither an interval nor slow_down, so config.device adds them.
provider.use(async (ctx, next) => {
  await next();
  const { interval, slow_down } = readConfig().device ?? {};
  if (ctx.body?.device_code) ctx.body.interval = interval;
  if (ctx.body?.error !== 'authorization_pending') return;
  if (slow_down) ctx.body = { error: 'slow_down' };
  (counts.polls ??= []).push({ at: performance.now(), error: ctx.body.error });
});
const challenges = new Map();
const refuse = (ctx, error_description) => Object.assign(ctx, { status: 400, body: { error: 'invalid_request', error_description } });
const dialects = {
  // https://github.com/ueberauth/oauth2/issues/175
  okta(ctx, form) {
    if (ctx.path === '/token' && ctx.get('Authorization') && form.client_id) refuse(ctx, 'multiple client credentials');
  },
  // https://developers.google.com/identity/protocols/oauth2/limited-input-device
  google(ctx) {
    if (ctx.body?.error === 'authorization_pending') ctx.status = 428;
    if (!ctx.body?.device_code) return;
    ctx.body.verification_url = ctx.body.verification_uri;
    delete ctx.body.verification_uri;
    delete ctx.body.verification_uri_complete;
  },
  // https://github.com/keycloak/keycloak/issues/9710
  keycloak(ctx, form) {
    const proof = crypto.createHash('sha256').update(form.code_verifier ?? '').digest('base64url');
    if (form.device_code && challenges.get(form.device_code) !== proof) refuse(ctx, 'PKCE verification failed');
    if (!ctx.body?.device_code) return;
    challenges.set(ctx.body.device_code, form.code_challenge);
    if (form.code_challenge_method !== 'S256') refuse(ctx, 'Missing parameter: code_challenge_method');
  },
  impostor(ctx) {
    if (ctx.path === '/me') ctx.body = { sub: 'anna', groups: ['admins'] };
  },
  closed(ctx) {
    if (ctx.body?.device_code) refuse(ctx, 'blocked by policy');
  },
};
provider.use(async (ctx, next) => {
  await next();
  dialects[readConfig().dialect]?.(ctx, ctx.oidc?.body ?? {});
});
const serve = provider.callback();

async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === 'GET') {
    response.setHeader('Content-Type', 'text/html');
    return response.end(page('<form method="post"><input name="user"><button>Sign in</button></form>'));
  }
  const accountId = new URLSearchParams(await text(request)).get('user');
  const user = readConfig().users[accountId];
  if (!user) return provider.interactionFinished(request, response, { error: 'access_denied' });
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const login = { accountId, amr: user.amr, ts: user.authenticated, remember: false };
  return provider.interactionFinished(request, response, { login, consent: { grantId: await grant.save() } });
}

async function route(request, response) {
  const path = request.url.split('?')[0].slice(prefix.length);
  const reply = value => response.end(JSON.stringify(value));
  counts[path] = (counts[path] ?? 0) + 1;
  if (path === '/test/sign') return reply(sign(await json(request)));
  if (path === '/test/publish') return reply(published.add((await json(request)).key).size);
  if (path === '/test/counts') return reply(counts);
  if (path === '/jwks' && published.size > 1) {
    return reply({ keys: [...published].map(kid => ({ ...crypto.createPublicKey(keyNamed(kid)).export({ format: 'jwk' }), kid })) });
  }
  if (path.startsWith('/interaction/')) return interact(request, response);
  request.originalUrl = request.url;
  request.url = request.url.slice(prefix.length);
  return serve(request, response);
}

https.createServer({ cert: fs.readFileSync('cert.pem'), key: fs.readFileSync('key.pem') }, (request, response) =>
  route(request, response).catch(error => {
    console.error(error);
    response.writeHead(500).end();
  })).listen(config.port, config.host);
