/** `catenary node` with real processes, on loopback and free ports. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { NODE_PORT_OPTION_NAMES, NodeDirectory, readTrimmedFile } from '../../launcher/node/node-directory.ts'
import { readEnsembleAndRoster } from '../../launcher/node/roster.ts'
import { withTemporarySession } from '../../launcher/node/sessions.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { CertificateAuthority } from '../support/certificates.ts'

const PROGRAM = join(import.meta.dirname, '../../dist/cli/main.js')
const REDUNDANT = 'Any one node may fail'

let root = ''
let runs: Run[] = []
let clients: Client[] = []

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'catenary-nodes-'))
})
afterEach(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await Promise.all(runs.map((run) => run.end('SIGKILL')))
  // A coordinator removes its lock when it has followed its node.
  const locks = readdirSync(root).map((name) => join(root, name, 'coordinator', 'lock'))
  await expect.poll(() => locks.filter(existsSync)).toEqual([])
  rmSync(root, { recursive: true })
  runs = []
  clients = []
})

/** One run of the program. */
class Run {
  output = ''
  readonly status: Promise<number | null>
  readonly #child: ChildProcess

  constructor(args: readonly string[]) {
    this.#child = spawn(process.execPath, [PROGRAM, ...args], {
      env: { ...process.env, XDG_CONFIG_HOME: root },
    })
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (chunk) => {
        this.output += chunk
      })
    this.status = new Promise((resolve) => this.#child.once('close', resolve))
    runs.push(this)
  }

  says(text: string): Promise<void> {
    return expect.poll(() => this.output, { timeout: 120_000 }).toContain(text)
  }

  end(signal: NodeJS.Signals): Promise<number | null> {
    this.#child.kill(signal)
    return this.status
  }
}

const directory = (name: string) => new NodeDirectory(join(root, name))
const files = (name: string) =>
  readdirSync(join(root, name), { recursive: true }).map((file) => {
    return [file, statSync(join(root, name, String(file))).mtimeMs]
  })

/** Starts a node. The options that `more` lacks are 127.0.0.1 and free ports. */
function node(name: string, more: Readonly<Record<string, string | number>> = {}): Run {
  const ports = Object.fromEntries(NODE_PORT_OPTION_NAMES.map((port) => [port, 0]))
  const options = { data: join(root, name), host: '127.0.0.1', ...ports, ...more }
  return new Run(['node', ...Object.entries(options).map(([option, value]) => `--${option}=${value}`)])
}

async function clientOf(names: readonly string[], tls?: { ca: string }): Promise<Client> {
  const servers = names.map((name) => `127.0.0.1:${directory(name).state.ports.port}`)
  const password = readTrimmedFile(directory('a').passwordFile) ?? ''
  const client = await connect({ servers, user: 'admin', password, timeoutMs: 60_000, ...(tls && { tls }) })
  clients.push(client)
  return client
}

const sessionAt = (name: string) => ({
  members: directory(name).state.coordinators,
  access: deriveZnodeAuthAndAcl(readSecretFile(directory(name).secretFile)),
  timeoutMs: 60_000,
})
const rolesAt = async (name: string) =>
  (await withTemporarySession(sessionAt(name), readEnsembleAndRoster))?.config.rows.map(
    ({ number, role }) => `${number} ${role}`,
  )

async function refused(run: Run, message: string): Promise<void> {
  expect({ status: await run.status, output: run.output }).toEqual({
    status: 1,
    output: expect.stringContaining(message),
  })
}

test('a cluster grows to three copies, replaces its first node, and survives a kill of all nodes', async () => {
  const a = node('a')
  await a.says('--join cat1_')
  const token = /cat1_\S+/.exec(a.output)?.[0] ?? ''
  expect(a.output).not.toMatch(/warning: c0/)
  expect(a.output).not.toContain(readTrimmedFile(directory('a').passwordFile))
  await (await clientOf(['a'])).put('first', '1')

  const b = node('b', { join: token })
  await b.says('2 of 3 copies of the data, 1 of 3 voting coordinators. Not redundant')
  expect(await rolesAt('a')).toEqual(['1 participant', '2 observer'])
  const url = `catenary://127.0.0.1:${directory('b').state.ports.port}`
  await expect
    .poll(async () => {
      const health = new Run(['health', '--url', url, '--secret-file', directory('b').secretFile])
      await health.status
      return health.output
    })
    .toContain('not redundant: that takes 3 with a vote, not 1')

  // Two nodes want the last place at the same moment, through different nodes.
  const [c, d] = [node('c', { join: token }), node('d', { join: directory('b').token() })]
  await Promise.all([c.says(REDUNDANT), d.says(REDUNDANT)])
  expect([c, d].filter(({ output }) => output.includes('as a spare'))).toHaveLength(1)
  expect(await rolesAt('b')).toEqual(['1 participant', '2 participant', expect.stringMatching(/[34] part/)])

  // The second server began with the address of the first coordinator alone.
  await a.end('SIGKILL')
  await (await clientOf(['b', 'c', 'd'])).put('second', '2')
  await b.says('3 of 3 copies of the data, 2 of 3 voting coordinators')
  await withTemporarySession(sessionAt('b'), (client) => client.reconfig({ leaving: '1' }))
  await expect.poll(() => rolesAt('b')).toEqual(['2 participant', '3 participant', '4 participant'])

  await Promise.all([b, c, d].map((run) => run.end('SIGKILL')))
  const again = [node('d'), node('c', { join: token }), node('b')]
  await Promise.all(again.map((run) => run.says(REDUNDANT)))
  const values = await (await clientOf(['b', 'c', 'd'])).getMany(['first', 'second'])
  expect(values.map((found) => found && Buffer.from(found.value).toString())).toEqual(['1', '2'])

  const returned = node('a')
  await returned.says('was removed from the ensemble')
  await returned.says('as a spare')
  expect(returned.output).not.toContain('cat1_')
  for (const run of [returned, ...again]) expect(await run.end('SIGTERM')).toBe(0)
})

test('a node that is refused changes nothing, on either side', async () => {
  const [a, other] = [node('a'), node('other')]
  await Promise.all([a.says('is ready'), other.says('is ready')])
  const [token, expired] = [directory('a').token(), directory('a').token(-2000)]
  const b = node('b', { join: token })
  await b.says('is ready')
  await Promise.all([b.end('SIGTERM'), other.end('SIGTERM')])
  const before = {
    cluster: await withTemporarySession(sessionAt('a'), readEnsembleAndRoster),
    b: files('b'),
    other: files('other'),
  }

  await refused(node('new', { join: token.slice(0, -3) }), 'cut off')
  await refused(node('new', { join: expired }), 'has expired')
  await refused(node('new', { join: directory('other').token() }), 'cannot reach the node')
  await refused(node('new', { join: token, host: '0.0.0.0' }), 'cannot be dialled')
  await refused(node('new', { join: token, host: '192.0.2.1' }), 'is not an address of this machine')
  await refused(node('new', { join: token, port: directory('a').state.ports.port }), 'is in use')
  await refused(
    node('new', { join: token, ...directory('b').state.ports }),
    'is the address of coordinator-2',
  )
  await refused(node('other', { join: token }), 'another cluster')
  await refused(node('b', { host: 'localhost' }), 'cannot be changed')
  await refused(node('a'), 'is in use by process')

  expect(existsSync(join(root, 'new'))).toBe(false)
  const cluster = await withTemporarySession(sessionAt('a'), readEnsembleAndRoster)
  expect({ cluster, b: files('b'), other: files('other') }).toEqual(before)
  // This is what a node finds that has crashed just after it has entered itself into the roster.
  directory('b').update({ number: null, coordinator: 'none' })
  await node('b', { join: expired }).says('Node n2 is ready')
})

test('a learner gets no vote while another is dead, and a killed coordinator is started again', async () => {
  const a = node('a')
  await a.says('is ready')
  const token = directory('a').token()
  const b = node('b', { join: token })
  await b.says('is ready')
  await b.end('SIGKILL')
  const c = node('c', { join: token })
  await c.says('2 of 3 copies of the data, 1 of 3 voting')
  await expect.poll(() => rolesAt('a')).toEqual(['1 participant', '2 observer', '3 observer'])

  const lock = join(directory('a').coordinatorPath, 'lock')
  process.kill(JSON.parse(readFileSync(lock, 'utf8')).pid, 'SIGKILL')
  await a.says('the coordinator has ended, and is started again')
  await (await clientOf(['a', 'c'])).put('key', 'value')
  expect(await rolesAt('a')).toEqual(['1 participant', '2 observer', '3 observer'])
  await node('b').says(REDUNDANT)
})

test('nodes with TLS start at the same time and find their token in a file; a foreign certificate is refused', async () => {
  const [authority, foreign] = [new CertificateAuthority(), new CertificateAuthority()]
  const tlsOf = (signer: CertificateAuthority) => {
    const { cert, key } = signer.sign('/CN=node')
    return { 'tls-cert': cert, 'tls-key': key, 'tls-ca': authority.cert }
  }
  const [tls, file] = [tlsOf(authority), join(root, 'token')]
  const joiners = ['b', 'c'].map((name) => node(name, { ...tls, 'join-file': file }))
  await joiners[0]?.says('Waiting to join')
  await node('a', { ...tls, 'token-file': file }).says(REDUNDANT)
  await (await clientOf(['b'], { ca: authority.pem })).put('key', 'value')

  await refused(node('new', { 'token-file': file }), 'give --join-file')
  await refused(node('new', { 'join-file': file }), 'the cluster uses TLS')
  await refused(node('new', { ...tlsOf(foreign), 'join-file': file }), 'cannot reach this one')
  expect(existsSync(join(root, 'new'))).toBe(false)
  for (const one of [authority, foreign]) one.remove()
})
