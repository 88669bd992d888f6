/**
 * Tests a cluster of nodes against an eavesdropper, an impostor and the expiry of its certificates, and tests
 * the replacement of its secret. A *plain* cluster is one without TLS.
 *
 * The helpers name a node by its directory. The nodes a, b and c form the cluster, and d may join later.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { generateSecret, readSecretFile, TLS_SECRET_PREFIX } from '../../runtime/security/secret.ts'
import { NODE_PORT_OPTION_NAMES } from '../../server/node/node-directory.ts'
import { FOREIGN_CA, openImpostor } from '../support/impostor.ts'
import { joinTokenIn } from '../support/join-token.ts'
import { healthAt, untilHealthy } from '../support/node-checks.ts'
import {
  addressOf,
  caOf,
  command,
  directory,
  init,
  node,
  passwordOf,
  REDUNDANT,
  Run,
  refused,
  root,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'

useNodes()

const LONG_TIMEOUTS = { timeoutMs: 60_000, connectTimeoutMs: 60_000 }

const NAMES = ['a', 'b', 'c']
/** The ids that the cluster gives these nodes. Only commands and their output use them. */
const ID_OF = { a: 'n1', c: 'n3' }
const NETWORK = '127.0.49'
/** Returns the option that gives a node its own loopback address. */
const hostOf = (name: string) => ({ host: `${NETWORK}.${'abcd'.indexOf(name) + 1}` })
const KEY = 'a-private-key'
const VALUE = 'a-private-value'

/**
 * Starts a, b and c, and returns their processes when the cluster can survive the loss of any one.
 *
 * @param initOptions - further options of `node init`.
 * @param setup - shell commands that run before each process.
 */
async function startThreeNodes(initOptions = {}, setup?: string): Promise<Run[]> {
  const first = init('a', { ...hostOf('a'), ...initOptions }, setup)
  await first.status
  const token = joinTokenIn(first.output)
  const runs: Run[] = []
  for (const name of NAMES) {
    runs.push(node(name, { ...hostOf(name), ...(name !== 'a' && { join: token }) }, setup))
    await runs.at(-1)?.says(name === 'c' ? REDUNDANT : 'is ready')
  }
  return runs
}

/** Runs a command that must succeed, and returns its output. */
async function outputOf(line: string, setup?: string): Promise<string> {
  const run = new Run(line.split(' '), setup)
  expect(await run.status, `${line}: ${run.output}`).toBe(0)
  return run.output
}

const urlOf = (user: 'admin' | 'app', names = NAMES, scheme = 'catenarys') =>
  `${scheme}://${user}:${passwordOf(user)}@${names.map(addressOf)}`

/** Returns the profile, in which `catenary login` saves a CA, and a ticket that stands for the password. */
const profile = () => JSON.parse(readFileSync(join(root, 'catenary', 'profile.json'), 'utf8'))

/** Returns the names of the secrets that are in a text, either literally or in an HTTP Basic login. */
function secretsIn(text: string): string[] {
  const secret = readSecretFile(directory('a').secretFile)
  const logins = [...text.matchAll(/Basic ([\w+/=]+)/g)].map(([, word = '']) => Buffer.from(word, 'base64'))
  const secrets = {
    key: KEY,
    value: VALUE,
    'password of admin': passwordOf('admin'),
    'password of app': passwordOf('app'),
    secret: directory('a').readSecretText(),
    'coordinator password': secret.coordinatorPassword,
    'http password': secret.httpPassword,
    ticket: profile().ticket.password,
  }
  return Object.entries(secrets).flatMap(([name, word]) => (`${text}${logins}`.includes(word) ? name : []))
}

/** Starts to record the nodes' packets. The returned function stops, and returns them. */
async function recordTraffic(): Promise<() => Promise<string>> {
  // -B gives the kernel a buffer of 256 MiB, so that it drops no packet.
  const words = `-i lo -n -U --immediate-mode -B 262144 -w - net ${NETWORK}.0/24`.split(' ')
  const tcpdump = spawn('tcpdump', words)
  onTestFinished(() => void tcpdump.kill())
  const seen = { packets: '', log: '' }
  tcpdump.stdout.on('data', (chunk: Buffer) => (seen.packets += chunk.toString('latin1')))
  tcpdump.stderr.on('data', (chunk) => (seen.log += chunk))
  await expect.poll(() => seen.log).toContain('listening on lo')
  return async () => {
    tcpdump.kill('SIGINT')
    await once(tcpdump, 'close')
    expect(seen.log).toContain('\n0 packets dropped by kernel')
    return seen.packets
  }
}

// Only root may record packets. The plain cluster shows that the recording would find the secrets.
test.runIf(process.getuid?.() === 0).for([
  { cluster: 'encrypted', isPlain: false, visibleSecrets: [] },
  {
    cluster: 'plain',
    isPlain: true,
    visibleSecrets: ['key', 'value', 'password of app', 'coordinator password', 'http password', 'ticket'],
  },
])(
  'the traffic of a join, a failover, a backup and commands shows secrets only without TLS: $cluster',
  async ({ isPlain, visibleSecrets }) => {
    const scheme = isPlain ? 'catenary' : 'catenarys'
    const stopRecording = await recordTraffic()

    // Three nodes join, and an operator, a native client and a Redis client log in.
    const [a] = await startThreeNodes(isPlain ? { insecure: 'true' } : {})
    await outputOf(`login ${urlOf('admin', ['a'], scheme)}`)
    await using client = await connect(urlOf('app', NAMES, scheme), LONG_TIMEOUTS)
    await client.put(KEY, VALUE)
    const redis = new Redis(directory('b').state.ports['redis-port'], hostOf('b').host, {
      username: 'app',
      password: passwordOf('app'),
      ...(!isPlain && { tls: caOf('c') }),
    })
    expect(await redis.get(KEY)).toBe(VALUE)
    redis.disconnect()
    expect((await outputOf('health')).includes('The cluster is not encrypted')).toBe(isPlain)

    // Node a dies, node d replaces it, and the operator runs commands.
    await a?.end('SIGKILL')
    await client.put(KEY, VALUE)
    await node('d', { ...hostOf('d'), join: await tokenOf('b') }).says('3 of 3 copies')
    const backup = join(root, 'd', 'backup')
    const addUser = `user add ann read: --password-file ${directory('a').passwordFile('app')}`
    for (const line of [
      `backup ${backup}`,
      addUser,
      `get ${KEY}`,
      `node remove ${ID_OF.a}`,
      'node list',
      'settings',
      'status',
    ])
      await outputOf(line)
    // Those commands have used the saved login. This one uses the cluster's secret.
    expect(await command(`backup ${backup}2`, ['b'])).toMatchObject({ status: 0 })

    expect(secretsIn(await stopRecording())).toEqual(visibleSecrets)
    // A backup contains the data, but no credentials.
    expect(secretsIn(readFileSync(backup, 'latin1'))).toEqual(['key', 'value'])
  },
)

/** Points commands at the impostor of node a, with each kind of login. All but the last must fail. */
async function runCommandsAtImpostor(): Promise<void> {
  const { host, ports } = directory('a').state
  const copy = join(root, 'b', 'copy.secret')
  writeFileSync(copy, directory('b').readSecretText() ?? '', { mode: 0o600 })
  const secret = `--secret-file ${copy}`
  const admin = `--user admin --password-file ${directory('a').passwordFile('admin')}`
  const coordinator = `--coordinator ${host}:${ports['coordinator-port']}`
  for (const line of [
    'health',
    `znode ls /catenary ${coordinator} ${secret}`,
    `znode ls /catenary ${coordinator} --url ${urlOf('admin', ['b'])}`,
    `health --url catenary://${addressOf('a')} ${coordinator} ${secret}`,
    `health --url ${urlOf('admin', ['a'], 'catenary')} ${coordinator}`,
    `lab --connect ${host}:${ports['http-port']} ${admin}`,
  ])
    expect(await new Run([...line.split(' '), '--timeout=3s']).status, line).not.toBe(0)
  // This command starts to serve its page. The caller checks that it has told the impostor no secret.
  const lab = new Run(`lab --port 0 --connect ${host}:${ports['coordinator-http-port']} ${secret}`.split(' '))
  await lab.says('http://')
}

test('an impostor at each port of a stopped node learns nothing that it can use', async () => {
  const [a, b] = await startThreeNodes()
  await outputOf(`login ${urlOf('admin', ['a'])}`)
  const token = await tokenOf('a')
  await a?.end('SIGTERM')
  const { host, ports } = directory('a').state
  // Each impostor forwards to the same port of node b, so that every conversation goes as far as it can.
  const impostors = await Promise.all(
    NODE_PORT_OPTION_NAMES.map((name) =>
      openImpostor({ host, port: ports[name] }, { ...hostOf('b'), port: directory('b').state.ports[name] }),
    ),
  )

  // Clients, nodes and commands refuse the impostor, and go on with the other nodes.
  await expect(connect(urlOf('app', ['a']))).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  await b?.says('something intercepts the connection')
  await using client = await connect(urlOf('app'), LONG_TIMEOUTS)
  await client.put(KEY, VALUE)
  expect(await outputOf(`get ${KEY}`)).toContain(VALUE)
  await outputOf('node list')
  await refused(node('d', { ...hostOf('d'), join: token }), "is not a node of the token's cluster")
  await runCommandsAtImpostor()
  const redis = new Redis(ports['redis-port'], host, {
    username: 'app',
    password: passwordOf('app'),
    tls: caOf('a'),
  })
  await once(redis, 'error')
  redis.disconnect()

  // Every impostor was contacted, and none has seen a secret.
  await expect.poll(() => impostors.filter(({ seen }) => seen.connections === 0)).toEqual([])
  expect(secretsIn(impostors.map(({ seen }) => seen.text).join())).toEqual([])
  for (const impostor of impostors) impostor.close()
  await node('a', hostOf('a')).says(REDUNDANT)
  expect((await client.get(KEY))?.text()).toBe(VALUE)
})

test('a CA that was saved by one login is not trusted for other logins', async () => {
  const [a, b, c] = await startThreeNodes()
  await outputOf(`login ${urlOf('app', ['a'])}`)
  expect(profile().ca).toBe(caOf('a').ca)
  await Promise.all([a, b, c].map((run) => run?.end('SIGTERM')))
  // Suppose that somebody who knows the password of `app` has posed as a server during the login, and has
  // named another CA. The profile then has that CA, which has signed the impostor's certificate.
  const { host, ports } = directory('a').state
  const { seen } = await openImpostor({ host, port: ports['coordinator-port'] })
  writeFileSync(join(root, 'catenary', 'profile.json'), JSON.stringify({ ...profile(), ca: FOREIGN_CA.pem }))
  const secretWithoutCa = join(root, 'a', 'bare.secret')
  writeFileSync(secretWithoutCa, directory('a').readSecretText() ?? '', { mode: 0o600 })

  // A login with the secret does not trust that CA, and sends nothing to the impostor.
  for (const login of [`--secret-file=${secretWithoutCa}`, `--secret-file=${directory('a').secretFile}`])
    expect(await new Run(['znode', 'ls', '/', '--timeout=3s', login]).status).toBe(4)
  expect(seen.connections).toBeGreaterThan(0)
  expect(seen.text).toBe('')

  // The profile's own login trusts that CA, so the impostor now receives data.
  await new Run(['znode', 'ls', '/', '--timeout=3s']).status
  expect(seen.text).not.toBe('')

  // The login of another user does not trust that CA.
  const impostorAddress = `${host}:${ports['coordinator-port']}`
  const asAdmin = `coordinator list --url ${urlOf('admin')} --coordinator ${impostorAddress}`
  await refused(new Run(asAdmin.split(' ')), 'the CA of the coordinators is not known')
})

/** Returns shell commands that shift the wall clock of a program, also for its OpenSSL. */
function fakedClock(variables: string): string {
  const library = execFileSync('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' })
  return `export LD_PRELOAD='${library.trim()}' FAKETIME_DONT_FAKE_MONOTONIC=1 ${variables}`
}

test('the nodes run for three years without an operator, and one of them is off all that time', async () => {
  const clock = join(root, 'clock')
  const faked = fakedClock(`FAKETIME_TIMESTAMP_FILE=${clock} FAKETIME_CACHE_DURATION=1`)
  const setClock = (days: number) => {
    writeFileSync(`${clock}.new`, `+${days}d\n`)
    renameSync(`${clock}.new`, clock)
  }
  const certificateDaysLeft = async () => {
    const health = new Run(['health', '--json'], faked)
    await health.status
    return JSON.parse(health.output).processes.flatMap(
      ({ certificateDays }: { certificateDays?: number }) => certificateDays ?? [],
    )
  }
  // A certificate lasts 730 days, so a new one has 729 whole days left. Each node has two processes.
  const renewedCertificates = ({ nodes }: { nodes: number }) => Array(2 * nodes).fill(729)
  setClock(0)
  const [a] = await startThreeNodes({}, faked)
  const { ca } = caOf('a')
  await outputOf(`login ${urlOf('admin', ['b'])}?ca=${directory('a').caFile}`, faked)
  await a?.end('SIGTERM')

  // The running nodes renew their certificates after each jump. By day 1100, the first ones have expired.
  for (const days of [550, 1100]) {
    setClock(days)
    await expect.poll(certificateDaysLeft).toEqual(renewedCertificates({ nodes: 2 }))
    await outputOf(`put ${KEY} ${days}`, faked)
  }

  // Node a returns, and the cluster still has the same CA.
  await node('a', hostOf('a'), faked).says(REDUNDANT)
  await expect.poll(certificateDaysLeft).toEqual(renewedCertificates({ nodes: 3 }))
  expect(await outputOf(`get ${KEY}`, faked)).toBe('1100')
  expect(NAMES.map((name) => caOf(name).ca)).toEqual([ca, ca, ca])
})

test('a node whose clock is a year ahead still takes part, and health names it', async () => {
  const [, , c] = await startThreeNodes()
  await c?.end('SIGTERM')
  await node('c', hostOf('c'), fakedClock('FAKETIME=+365d')).says(REDUNDANT)
  await expect.poll(() => healthAt('a')).toContain(`${ID_OF.c} is 365 days ahead`)
})

test('after the secret was replaced, the former one and its CA are refused', async () => {
  const runs = await startThreeNodes()
  await outputOf(`login ${urlOf('admin')}`)
  await outputOf(`put ${KEY} ${VALUE}`)
  const token = await tokenOf('a')
  const former = join(root, 'a', 'former.secret')
  const formerCa = caOf('a')

  // All nodes restart with a new secret, which also gives them a new CA.
  await Promise.all(runs.map((run) => run.end('SIGTERM')))
  copyFileSync(directory('a').secretFile, former)
  const secret = generateSecret()
  for (const name of NAMES) writeFileSync(directory(name).secretFile, secret)
  await Promise.all(
    NAMES.map((name) => node(name, { ...hostOf(name), 'former-secret-file': former }).says(REDUNDANT)),
  )

  await untilHealthy('a')

  // The saved login refuses the new CA until the operator logs in again.
  await refused(new Run(['user', 'list']), 'replaces the pin')
  await outputOf(`login ${urlOf('admin')} --tls-ca ${directory('a').caFile}`)
  expect(await outputOf('user list')).toContain('app')
  await using client = await connect(urlOf('app'), { tls: caOf('b') })
  expect((await client.get(KEY))?.text()).toBe(VALUE)

  // The former CA and its tokens are refused.
  await expect(connect(urlOf('app'), { tls: formerCa })).rejects.toThrow('not signed by a trusted CA')
  await refused(node('d', { ...hostOf('d'), join: token }), "is not a node of the token's cluster")

  // The former secret is not a login, even together with the new CA. The secret itself is the first line of
  // its file, and whoever has it logs in as the user "member".
  const stolenSecret = join(root, 'a', 'thief.secret')
  writeFileSync(stolenSecret, readFileSync(former, 'utf8').split('\n')[0] ?? '', { mode: 0o600 })
  const coordinator = `${hostOf('a').host}:${directory('a').state.ports['coordinator-port']}`
  const login = ['--secret-file', stolenSecret, '--tls-ca', directory('a').caFile, '--timeout=3s']
  await refused(new Run(['get', KEY, '--servers', addressOf('a'), ...login]), 'as user "member"', 4)
  await refused(
    new Run(['znode', 'ls', '/', '--coordinator', coordinator, ...login]),
    'none of the coordinators',
    4,
  )
})

test('a plain node becomes encrypted by a new secret, and keeps its data and its users', async () => {
  await init('a', { insecure: 'true' }).status
  const plain = node('a')
  await plain.says('is ready')
  await outputOf(`put ${KEY} ${VALUE} --url ${urlOf('app', ['a'], 'catenary')}`)
  await plain.end('SIGTERM')

  // The prefix of the new secret turns TLS on. Only the first start with it needs the former secret.
  const former = join(root, 'a', 'former.secret')
  copyFileSync(directory('a').secretFile, former)
  writeFileSync(directory('a').secretFile, `${TLS_SECRET_PREFIX}${generateSecret()}`)
  const changing = node('a', { 'former-secret-file': former })
  await changing.says('is ready')
  await changing.end('SIGTERM')
  await node('a').says('is ready')
  const encryptedUrl = `${urlOf('app', ['a'])}?ca=${directory('a').caFile}`
  expect(await outputOf(`get ${KEY} --url ${encryptedUrl}`)).toContain(VALUE)
})
