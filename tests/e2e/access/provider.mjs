// Runs oidc-provider for the login tests: node provider.mjs PORT REDIRECT_URL...
// Any password is accepted, and a login name such as `ada.sre` is in the group `sre`.
import { createRequire } from 'node:module';

const [port, ...redirectUris] = process.argv.slice(2);
const { default: Provider } = await import(createRequire(`${process.cwd()}/`).resolve('oidc-provider'));

new Provider(`http://127.0.0.1:${port}`, {
  clients: [{
    client_id: 'hale',
    client_secret: 's3cret & more',
    redirect_uris: redirectUris,
    grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
  }],
  pkce: { required: () => true },
  features: { deviceFlow: { enabled: true } },
  claims: { openid: ['sub'], profile: ['preferred_username'], groups: ['groups'] },
  findAccount: (_, sub) => {
    const [name, ...groups] = sub.split('.');
    return { accountId: sub, claims: () => ({ sub, preferred_username: name, groups }) };
  },
}).listen(Number(port), '127.0.0.1');
