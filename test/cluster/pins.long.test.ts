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

const run = (line: string) => new Run(line.split(' '))

async function outputOf(line: string): Promise<string> {
  const command = run(line)
  expect(await command.status, `${line}: ${command.output}`).toBe(0)
  return command.output
}

const WEAK_SECRET = 'tls.Catenary2026'

/** Founds a cluster with a weak secret, which is accepted only in a file with a former cluster's CA. */
async function initWithWeakSecret(): Promise<void> {
  const { secretFile } = directory('a')
  mkdirSync(join(root, 'a'))
  writeFileSync(secretFile, WEAK_SECRET, { mode: 0o600 })
  await refused(init('a'), 'was not made by `catenary secret`')

  const ca = new ClusterCa(new ClusterSecret(Buffer.from(WEAK_SECRET))).pem
  writeFileSync(secretFile, formatSecretFileText(WEAK_SECRET, { ca }))
  expect(await init('a').status).toBe(0)
  expect(caOf('a').ca).toBe(ca)
}

/** Puts an impostor at the address of the stopped node. No command and no client may send it anything. */
async function checkImpostorLearnsNothing({ login, url }: { login: string; url: string }): Promise<void> {
  const { host, ports } = directory('a').state
  const impostor = await openImpostor({ host, port: ports.port })
  const getAsApp = `get k --user app --password-file ${directory('a').passwordFile('app')}`
  const getByUrl = login.replace('login', 'get k --url')
  for (const command of ['health', getAsApp, login, getByUrl].map(run))
    await refused(command, 'This may be an impostor')
  const loginWithoutTls = login.replace('catenarys', 'catenary')
  await refused(run(loginWithoutTls), 'the profile pins a CA')
  await expect(connect(url)).rejects.toThrow('not signed by the pinned CA')
  expect(impostor.seen.connections).toBeGreaterThan(0)
  expect(impostor.seen.text).toBe('')
  impostor.close()
}

/** Starts the node with a strong secret. That changes its CA, so the profile needs a new pin. */
async function replaceSecretAndPin(): Promise<void> {
  const { secretFile } = directory('a')
  const former = join(root, 'a', 'former.secret')
  writeFileSync(former, WEAK_SECRET, { mode: 0o600 })
  writeFileSync(secretFile, 'tls.Catenary2027')
  await refused(node('a', { 'former-secret-file': former }), 'was not made by `catenary secret`')
  writeFileSync(secretFile, `tls.${generateSecret()}`)
  await node('a', { 'former-secret-file': former }).says('is ready')

  await refused(run('user list'), 'replaces the pin')
  await outputOf(
    `login catenarys://${addressOf('a')}?fingerprint=${directory('a').caFingerprint} --secret-file ${secretFile}`,
  )
  expect(readFileSync(join(root, 'catenary', 'profile.json'), 'utf8')).not.toContain('fingerprint')
}

test('a pin keeps out an impostor, and a weak secret is refused, reported and replaced', async () => {
  await initWithWeakSecret()
  const a = node('a')
  await a.says('run once')

  // The URL that the node prints for applications pins its CA, and works.
  const printedUrl = /catenarys:\/\/app:\S+\?fingerprint=[\da-f]{32}/.exec(a.output)?.[0] ?? ''
  const url = printedUrl.replace('PASSWORD', passwordOf('app'))
  await (await connect(url, { connectTimeoutMs: 60_000 })).close()

  // A login pins the same CA in the profile. `health` reports the weak secret.
  const login = `login catenarys://admin:${passwordOf('admin')}@${addressOf('a')}`
  expect(await outputOf(login)).toContain(printedUrl.replace(/.*\?/, '?'))
  await refused(run('health --timeout=30s'), '! the secret was not made by `catenary secret`')

  // The pin protects the logins while the node is away, and is replaced together with the secret.
  await a.end('SIGTERM')
  await checkImpostorLearnsNothing({ login, url })
  await replaceSecretAndPin()
  await outputOf(login)
  expect(await outputOf('user list')).toContain('app')
})

test('a node deletes its secret after its removal, and `node remove` reports whether it did', async () => {
  expect(await init('a').status).toBe(0)
  await node('a').says('is ready')
  await outputOf(`login catenarys://${addressOf('a')} --secret-file ${directory('a').secretFile}`)
  const tokenFile = join(root, 'b', 'token')
  const b = node('b', { join: await tokenOf('a'), 'token-file': tokenFile })
  await b.says('2 of 3 copies')
  expect(existsSync(tokenFile)).toBe(true)
  expect(await outputOf('node remove n2 --yes')).toContain('n2 has deleted the secret')
  expect(await b.status).toBe(0)
  const { secretFile, serverPath } = directory('b')
  expect(existsSync(secretFile)).toBe(false)
  expect(existsSync(tokenFile)).toBe(false)
  expect(existsSync(serverPath)).toBe(true)

  // A stopped node deletes its secret at its next start.
  const c = node('c', { join: await tokenOf('a') })
  await c.says('2 of 3 copies')
  await c.end('SIGTERM')
  expect(await outputOf('node remove n3 --yes')).toContain('the secret must be replaced')
  expect(await node('c').status).toBe(0)
  expect(existsSync(directory('c').secretFile)).toBe(false)
  expect(await outputOf('node remove n3 --yes')).toContain('n3 has deleted the secret')
})

test('`node remove` also waits for a running node that has lost its session', async () => {
  await found('a')
  await outputOf(`login catenarys://${addressOf('a')} --secret-file ${directory('a').secretFile}`)
  const b = node('b', { join: await tokenOf('a') })
  await b.says('2 of 3 copies')
  // The node is frozen until its session has expired, and wakes up while the command waits for it.
  b.child.kill('SIGSTOP')
  const metadata = () => withTemporarySession(sessionAt('a'), readClusterMetadata)
  await expect.poll(async () => (await metadata())?.servers.has('n2')).toBe(false)
  const removal = run('node remove n2 --yes')
  await removal.says('to delete the secret')
  b.child.kill('SIGCONT')
  expect(await removal.status).toBe(0)
  expect(removal.output).toContain('n2 has deleted the secret')
})
