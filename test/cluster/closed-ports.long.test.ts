/**
 * Tests whom the ports of a node refuse, the settings and tokens that change this, and the audit log.
 *
 * The helpers name a node by its directory: a, b or c. `found('a')` founds a cluster and starts its first
 * node, and `node('a')` starts a node. The cluster has two users, `admin` and `app`.
 */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect as dial } from 'node:net'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { connect } from '../../client/index.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { parseJoinToken } from '../../server/node/token.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { CertificateAuthority } from '../support/certificates.ts'
import {
  addressOf,
  caOf,
  command,
  directory,
  found,
  httpPage,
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

const USAGE_ERROR_STATUS = 2
/** The id that the second node gets when it joins. */
const ID_OF_B = 'n2'
const UNFINISHED_JOINS = 400
/** On Linux, the http port gets an eighth of a node's file descriptors, far too few for these joins. */
const DESCRIPTORS_MAX = 512

/** Returns a port of node a. */
const portOf = (name: keyof ReturnType<typeof directory>['state']['ports']) =>
  directory('a').state.ports[name]
const changeSettings = async (words: string) =>
  expect(await command(`settings ${words}`, ['a'])).toMatchObject({ status: 0 })
/** Runs a command at node a, with the password of a user. `command` uses the cluster's secret instead. */
const runAs = (user: 'admin' | 'app', words: string) =>
  new Run([...words.split(' '), `--url=catenarys://${user}:${passwordOf(user)}@${addressOf('a')}`])

test('the ZooKeeper port admits only the applications that --zookeeper-apps allows', async () => {
  const a = await found('a')
  // Opens a ZooKeeper client without a login.
  const application = (tls?: { ca: string }) => {
    const client = coordinator({ servers: `127.0.0.1:${portOf('coordinator-port')}`, ...(tls && { tls }) })
    onTestFinished(() => client.close())
    return client
  }
  // `pzxid` grows whenever a child of a znode is created or deleted.
  const lastChangeBelowRoot = () =>
    withTemporarySession(sessionAt('a'), async (client) => (await client.getData('/')).stat.pzxid)

  // The default refuses applications with and without TLS, and serves only admins.
  const before = await lastChangeBelowRoot()
  for (const tls of [undefined, caOf('a')])
    await expect(application(tls).create('/refused', 'x')).rejects.toMatchObject({ code: 'AUTH_FAILED' })
  await a.says('a ZooKeeper client was refused, because it is not an admin')
  expect(await lastChangeBelowRoot()).toBe(before)
  await refused(runAs('app', 'znode ls /'), 'serve only admins', 4)
  expect(await runAs('admin', 'znode ls /catenary').status).toBe(0)

  // The setting `tls` admits applications with TLS, but not to the cluster's own znodes.
  await changeSettings('--zookeeper-apps tls')
  const encrypted = application(caOf('a'))
  await encrypted.create('/encrypted', 'x')
  await expect(encrypted.getChildren('/catenary')).rejects.toMatchObject({ code: 'NO_AUTH' })
  await expect(application().create('/plain', 'x')).rejects.toMatchObject({ code: 'AUTH_FAILED' })

  // The setting `plain` admits all of them, and health mentions that.
  await changeSettings('--zookeeper-apps plain')
  const plain = application()
  await plain.create('/plain', 'x')
  expect((await command('health', ['a'])).output).toContain('serves applications without TLS')

  // The setting `off` also closes the open connections.
  await changeSettings('--zookeeper-apps off')
  for (const client of [encrypted, plain]) await expect.poll(() => client.state).not.toBe('connected')
})

test('the Redis port takes plain connections only while a setting allows them, also after a restart', async () => {
  const a = await found('a')
  const plainLogin = async () => {
    const socket = dial(portOf('redis-port'), '127.0.0.1').end(`AUTH admin ${passwordOf('admin')}\r\n`)
    return String(await once(socket, 'data'))
  }
  expect(await plainLogin()).toMatch(/^-ERR this port takes only TLS.*settings --plain-redis on\r\n/)
  expect((await command('settings', ['a'])).output).toMatch(/plain-redis\W+off/)

  await changeSettings('--plain-redis on')
  await a.end('SIGTERM')
  await node('a').says('is ready')
  const redis = (extraOptions = {}) => {
    const options = {
      username: 'app',
      password: passwordOf('app'),
      retryStrategy: () => null,
      ...extraOptions,
    }
    const client = new Redis(portOf('redis-port'), '127.0.0.1', options).on('error', () => {})
    onTestFinished(() => client.disconnect())
    return client
  }
  const [plain, encrypted] = [redis(), redis({ tls: caOf('a') })]
  await plain.set('key', 'value')
  expect(await encrypted.get('key')).toBe('value')
  // The user app is not an admin, so it may not list the other clients.
  await expect(plain.client('LIST')).rejects.toThrow('NOPERM')
  expect((await command('health', ['a'])).output).toContain(
    'Redis logins without TLS since the nodes started: 1.',
  )

  // The setting closes the plain connection, and leaves the encrypted one.
  const ended = once(plain, 'end')
  await changeSettings('--plain-redis off')
  await ended
  expect(await encrypted.get('key')).toBe('value')
  expect(await plainLogin()).toMatch(/^-ERR this port takes only TLS/)
})

test('without TLS, the http ports answer only health checks, even during 400 unfinished joins', async () => {
  await init('a').status
  await node('a', {}, `ulimit -n ${DESCRIPTORS_MAX}`).says('is ready')

  // Each request announces a body of 100 bytes, and sends only one.
  for (let i = 0; i < UNFINISHED_JOINS; i++) {
    const socket = dialSocket({ host: '127.0.0.1', port: portOf('http-port') }, caOf('a')).on(
      'error',
      () => {},
    )
    onTestFinished(() => void socket.destroy())
    await once(socket, 'secureConnect')
    socket.write('POST /join HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n{')
  }
  for (const port of [portOf('http-port'), portOf('coordinator-http-port')]) {
    const statusOf = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
    expect(await statusOf('/readyz')).toBe(200)
    expect(await statusOf('/healthz')).toBe(200)
    expect(await statusOf('/status')).toBe(403)
    expect(await statusOf('/backup')).toBe(403)
  }
  if (process.platform === 'linux')
    expect(await httpPage('a', 'http-port', '/metrics'), 'the joins have filled the port').toMatch(
      /^catenary_connections_refused_total\{listener="http",reason="limit"\} [1-9]/m,
    )
})

/** Adds, changes and removes a user, and waits for the audit line of each command. */
async function expectUserChangesAudited(logged: () => string): Promise<void> {
  const file = join(root, 'a', 'ann.password')
  writeFileSync(file, 'her password', { mode: 0o600 })
  const changes = {
    [`add ann read: --password-file ${file}`]: 'add the user "ann", with the grants ["read:"]',
    'grant ann admin:': 'give the user "ann" the grants ["read:","admin:"]',
    [`passwd ann --password-file ${file}`]: 'give the user "ann" a new password',
    'remove ann': 'remove the user "ann"',
  }
  for (const [words, line] of Object.entries(changes)) {
    expect(await runAs('admin', `user ${words}`).status).toBe(0)
    await expect.poll(logged).toContain(`audit: the user admin at 127.0.0.1 asks to ${line}`)
  }
}

/** Changes a setting, takes a backup and removes node b, and waits for the audit line of each command. */
async function expectClusterCommandsAudited(logged: () => string, backupFile: string): Promise<void> {
  const actions = {
    'settings --plain-redis off': 'change the settings: plainRedis from unset to false',
    [`backup ${backupFile}`]: 'back up the chain "c0"',
    'scale --replicas 2 --yes': 'change the settings: replicationFactor from 3 to 2',
    [`node remove ${ID_OF_B} --yes`]: `remove the node "${ID_OF_B}"`,
  }
  for (const [words, line] of Object.entries(actions)) {
    expect((await command(words, ['a'])).status).toBe(0)
    await expect.poll(logged).toContain(`audit: the cluster’s own login at 127.0.0.1 asks to ${line}`)
  }
}

test('an admin revokes any node’s tokens, and token uses and operators’ actions are logged', async () => {
  await init('a').status
  const usedToken = await tokenOf('a')
  const a = node('a')
  await a.says('is ready')
  const b = node('b', { join: usedToken })
  await b.says('is ready')

  // The use of a token is logged.
  const idOf = (token: string) => parseJoinToken(token, '').id
  expect(a.output).toMatch(
    new RegExp(`"127.0.0.1" at 127.0.0.1:\\d+ presents the token ${idOf(usedToken)}, and gets the secret`),
  )

  // A token lasts at most seven days, which are 168 hours.
  await refused(
    new Run(['node', 'token', '--data', directory('a').path, '--ttl', '169h']),
    '7d at most',
    USAGE_ERROR_STATUS,
  )

  const unusedToken = await tokenOf('b')
  const listed = async () => JSON.parse((await command('node token list --json', ['a'])).output)
  // The list has the two tokens above, and the one that `node init` has printed.
  expect(await listed()).toHaveLength(3)

  // Only an admin may revoke a token, by its text or by its id. Nobody can join with it afterwards.
  await refused(runAs('app', `node token revoke ${unusedToken}`), 'serve only admins')
  for (const textOrId of [unusedToken, idOf(usedToken)])
    expect(await runAs('admin', `node token revoke ${textOrId}`).status).toBe(0)
  await refused(runAs('admin', `node token revoke ${unusedToken}`), 'there is no such token')
  expect(await listed(), 'only the token of `node init` is left').toHaveLength(1)
  for (const revoked of [usedToken, unusedToken])
    await refused(node('c', { join: revoked }), 'the token was revoked')

  // Each action of an operator leaves an audit line. The clients' ports vary, so they are removed here.
  const logged = () => (a.output + b.output).replace(/:\d+ /g, ' ')
  await expectUserChangesAudited(logged)
  const backupFile = join(root, 'monday.backup')
  await expectClusterCommandsAudited(logged, backupFile)
  expect(logged()).toContain(
    `audit: the cluster’s own login at 127.0.0.1 asks to make the token "${idOf(unusedToken)}"`,
  )
  expect(await runAs('admin', `restore ${backupFile} --overwrite`).status).toBe(0)
  await expect.poll(logged).toContain('audit: the user admin at 127.0.0.1 runs "restore ')
  expect(logged()).toContain(
    `audit: the user admin at 127.0.0.1 asks to revoke the token "${idOf(unusedToken)}"`,
  )
})

test('a node that has used TLS never runs without it', async () => {
  const authority = new CertificateAuthority()
  onTestFinished(() => authority.remove())
  const { cert, key } = authority.sign('/CN=node')
  await (await found('a', { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert })).end('SIGTERM')

  // `catenary node` has no option `--insecure`. Without any TLS options, it keeps using TLS.
  await refused(node('a', { insecure: 'true' }), 'Unknown argument', USAGE_ERROR_STATUS)
  const a = node('a')
  await a.says('is ready')
  // A command connects with TLS, although the certificate comes from the operator's CA.
  expect(await runAs('admin', 'user list').status).toBe(0)

  // Neither a client nor a separate server gets in without TLS.
  await expect(connect(`catenary://app:${passwordOf('app')}@${addressOf('a')}`)).rejects.toThrow(
    'catenarys://',
  )
  const secret = `--secret-file=${directory('a').secretFile}`
  await refused(new Run(['server', '--id=s2', `--data=${join(root, 's2')}`, secret]), 'uses TLS')

  // If the certificate files are gone, the node refuses to start.
  await a.end('SIGTERM')
  authority.remove()
  await refused(node('a'), 'cannot be read')
})

test.runIf(process.platform === 'linux')('the process list does not show the token of a node', async () => {
  const a = await found('a')
  const b = node('b', { join: await tokenOf('a') })
  await b.says('is ready')
  const read = ({ pid }: Run, file: string) => readFileSync(`/proc/${pid}/${file}`, 'utf8')
  expect(read(b, 'cmdline')).toMatch(/main\.js node --data=.* --join=\*\*\*\0*$/)
  expect(read(b, 'comm')).toBe(read(a, 'comm'))
  const port = directory('b').state.ports.port
  await refused(init('c', { port }), `process ${b.pid} (catenary node)`)
})

test('git leaves out the directory of a node, also one that an earlier release has made', async () => {
  const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' })
  git('init', '--quiet')
  expect(await init('a').status).toBe(0)
  expect(git('add', '--all', '--dry-run')).toBe('')

  rmSync(join(root, 'a', '.gitignore'))
  expect(git('add', '--all', '--dry-run')).toContain('cluster.secret')
  await node('a').says('is ready')
  expect(git('add', '--all', '--dry-run')).toBe('')
})
