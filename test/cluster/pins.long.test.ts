/**
 * Tests pins, weak secrets, and how a removed node deletes its secret, with real nodes. A pin is the
 * cluster's CA, which `catenary login` stores so that later commands trust no other one.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { ClusterCa } from '../../runtime/security/cluster-ca.ts'
import { ClusterSecret, formatSecretFileText, generateSecret } from '../../runtime/security/secret.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { openImpostor } from '../support/impostor.ts'
import {
  addressOf,
  caOf,
  directory,
  found,
  init,
  node,
  passwordOf,
  Run,
  refused,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

/** The directories of the nodes n1, n2 and so on. The cluster numbers its nodes in the order of joining. */
const [N1, N2, N3] = ['a', 'b', 'c']

const run = (line: string) => new Run(line.split(' '))

/** Runs a command that must succeed, and returns its output. */
async function outputOf(line: string): Promise<string> {
  const command = run(line)
  expect(await command.status, `${line}: ${command.output}`).toBe(0)
  return command.output
}

const WEAK_SECRET = 'tls.Catenary2026'

/** Founds a cluster with a weak secret, which is accepted only in a file with a former cluster's CA. */
async function initWithWeakSecret(): Promise<void> {
  const { secretFile } = directory(N1)
  mkdirSync(join(root, N1))
  writeFileSync(secretFile, WEAK_SECRET, { mode: 0o600 })
  await refused(init(N1), 'was not made by `catenary secret`')

  const ca = new ClusterCa(new ClusterSecret(Buffer.from(WEAK_SECRET))).pem
  writeFileSync(secretFile, formatSecretFileText(WEAK_SECRET, { ca }))
  expect(await init(N1).status).toBe(0)
  expect(caOf(N1).ca).toBe(ca)
}

/** Puts an impostor at the address of the stopped node. No command and no client may send it anything. */
async function checkImpostorLearnsNothing(urls: { admin: string; pinnedApp: string }): Promise<void> {
  const { host, ports } = directory(N1).state
  const impostor = await openImpostor({ host, port: ports.port })
  const getAsApp = `get k --user app --password-file ${directory(N1).passwordFile('app')}`
  for (const command of ['health', getAsApp, `login ${urls.admin}`, `get k --url ${urls.admin}`])
    await refused(run(command), 'This may be an impostor', command.startsWith('get') ? 4 : 1)
  const loginWithoutTls = `login ${urls.admin.replace('catenarys', 'catenary')}`
  await refused(run(loginWithoutTls), 'the profile pins a CA')
  await expect(connect(urls.pinnedApp)).rejects.toThrow('not signed by the pinned CA')
  expect(impostor.seen.connections).toBeGreaterThan(0)
  expect(impostor.seen.text).toBe('')
  impostor.close()
}

/** Starts the node with a strong secret. That changes its CA, so the profile needs a new pin. */
async function replaceSecretAndPin(): Promise<void> {
  const { secretFile } = directory(N1)
  const former = join(root, N1, 'former.secret')
  writeFileSync(former, WEAK_SECRET, { mode: 0o600 })
  writeFileSync(secretFile, 'tls.Catenary2027') // another weak secret
  await refused(node(N1, { 'former-secret-file': former }), 'was not made by `catenary secret`')
  writeFileSync(secretFile, `tls.${generateSecret()}`)
  await node(N1, { 'former-secret-file': former }).says('is ready')

  await refused(run('user list'), 'replaces the pin')
  const urlWithNewPin = `catenarys://${addressOf(N1)}?fingerprint=${directory(N1).caFingerprint}`
  await outputOf(`login ${urlWithNewPin} --secret-file ${secretFile}`)
  // The profile stores the CA itself as its pin, and not the fingerprint from the URL.
  expect(readFileSync(join(root, 'catenary', 'profile.json'), 'utf8')).not.toContain('fingerprint')
}

test('a pin keeps out an impostor, and a weak secret is refused, reported and replaced', async () => {
  await initWithWeakSecret()
  const n1 = node(N1)
  await n1.says('run once') // a part of the node's welcome text

  // The URL that the node prints for applications pins its CA, and works.
  const printedUrl = /catenarys:\/\/app:\S+\?fingerprint=[\da-f]{32}/.exec(n1.output)?.[0] ?? ''
  const appUrl = printedUrl.replace('PASSWORD', passwordOf('app'))
  await (await connect(appUrl, { connectTimeoutMs: 60_000 })).close()

  // A login pins the same CA in the profile. `health` reports the weak secret.
  const adminUrl = `catenarys://admin:${passwordOf('admin')}@${addressOf(N1)}`
  const fingerprintQuery = printedUrl.replace(/.*\?/, '?')
  expect(await outputOf(`login ${adminUrl}`)).toContain(fingerprintQuery)
  await refused(run('health --timeout=30s'), '! the secret was not made by `catenary secret`')

  // The pin protects the logins while the node is away, and is replaced together with the secret.
  await n1.end('SIGTERM')
  await checkImpostorLearnsNothing({ admin: adminUrl, pinnedApp: appUrl })
  await replaceSecretAndPin()
  await outputOf(`login ${adminUrl}`)
  expect(await outputOf('user list')).toContain('app')
})

test('a node deletes its secret after its removal, and `node remove` reports whether it did', async () => {
  expect(await init(N1).status).toBe(0)
  await node(N1).says('is ready')
  await outputOf(`login catenarys://${addressOf(N1)} --secret-file ${directory(N1).secretFile}`)
  await outputOf('scale --replicas 2 --yes')
  const tokenFile = join(root, N2, 'token')
  const n2 = node(N2, { join: await tokenOf(N1), 'token-file': tokenFile })
  await n2.says('2 of 2 copies')
  expect(existsSync(tokenFile)).toBe(true)
  expect(await outputOf('node remove n2 --yes')).toContain('n2 has deleted the secret')
  expect(await n2.status).toBe(0)
  const { secretFile, serverPath } = directory(N2)
  expect(existsSync(secretFile)).toBe(false)
  expect(existsSync(tokenFile)).toBe(false)
  expect(existsSync(serverPath), 'the data stays').toBe(true)

  // A stopped node deletes its secret at its next start.
  const n3 = node(N3, { join: await tokenOf(N1) })
  await n3.says('2 of 2 copies')
  await n3.end('SIGTERM')
  expect(await outputOf('node remove n3 --yes')).toContain('the secret must be replaced')
  expect(await node(N3).status).toBe(0)
  expect(existsSync(directory(N3).secretFile)).toBe(false)
  expect(await outputOf('node remove n3 --yes')).toContain('n3 has deleted the secret')
})

test('`node remove` also waits for a running node that has lost its session', async () => {
  await found(N1)
  await outputOf(`login catenarys://${addressOf(N1)} --secret-file ${directory(N1).secretFile}`)
  const n2 = node(N2, { join: await tokenOf(N1) })
  await n2.says('2 of 3 copies')
  // The node is frozen until its session has expired, and wakes up while the command waits for it.
  n2.child.kill('SIGSTOP')
  const metadata = () => withTemporarySession(sessionAt(N1), readClusterMetadata)
  await expect.poll(async () => (await metadata())?.servers.has('n2')).toBe(false)
  const removal = run('node remove n2 --yes')
  await removal.says('to delete the secret')
  n2.child.kill('SIGCONT')
  expect(await removal.status).toBe(0)
  expect(removal.output).toContain('n2 has deleted the secret')
})
