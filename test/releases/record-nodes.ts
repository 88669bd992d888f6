// Records three nodes of a release that are killed under load, for test/cluster/releases.full.test.ts.
// Usage: node test/releases/record-nodes.ts <built checkout> <name>
//
// The nodes and the client run that release's own code. Their secret and passwords protect nothing else.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { NODE_PORT_OPTION_NAMES, NodeDirectory } from '../../server/node/node-directory.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { sessionOfNode } from '../support/node-session.ts'
import { contents, packRecording, writeKeys } from './contents.ts'

const [checkout, name] = process.argv.slice(2)
if (name === undefined) throw new Error('name a built checkout and its release')
const built = (path) => resolve(checkout, 'dist', path)
const { connect } = await import(built('client/index.js'))
const { Client } = await import(built('client/client.js'))

const NODES = ['a', 'b', 'c']
const WRITERS = 16
const WRITES_BEFORE_KILL = 300
/** A coordinator takes a snapshot after 64 MiB of commands. Zeros take no room in the archive. */
const ZEROS = { count: 70, bytes: 1_000_000 }

const directory = mkdtempSync(join(tmpdir(), 'catenary-release-'))
const entry = built('cli/main.js')
const catenary = (words, input = '') =>
  execFileSync(process.execPath, [entry, ...words], { input }).toString()
const nodeDirectory = (node) => new NodeDirectory(join(directory, node))
const flagsOf = (node) => [
  `--data=${join(directory, node)}`,
  '--host=127.0.0.1',
  ...NODE_PORT_OPTION_NAMES.map((option) => `--${option}=0`),
]

let running = []
/** Kills the nodes. Their coordinators, which would close their logs when their node ends, come first. */
function killAll() {
  const locks = running.map(({ node }) => join(directory, node, 'coordinator', 'lock')).filter(existsSync)
  const pids = locks.map((lock) => JSON.parse(readFileSync(lock, 'utf8')).pid)
  for (const pid of pids) process.kill(pid, 'SIGKILL')
  for (const { child } of running.splice(0)) child.kill('SIGKILL')
}
process.on('exit', killAll)
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

async function until(what, holds) {
  for (const end = Date.now() + 300_000; !holds(); await sleep(50))
    if (Date.now() > end) throw new Error(`gave up waiting until ${what}`)
}

function start(node, ...more) {
  const words = [entry, 'node', ...flagsOf(node), ...more]
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.on('data', (text) => (output += text))
  const says = (text) => until(`${node} says "${text}"`, () => output.includes(text))
  running.push({ node, child, says, closed: once(child, 'close') })
  return running.at(-1)
}

const untilRedundant = () => running.at(-1).says('Any one node may fail')
const withTree = (work) =>
  withTemporarySession({ ...sessionOfNode(nodeDirectory('a')), timeoutMs: 300_000 }, work)

async function write(round) {
  const password = readFileSync(nodeDirectory('a').passwordFile('admin'), 'utf8').trim()
  const servers = NODES.map((node) => `127.0.0.1:${nodeDirectory(node).state.ports.port}`)
  const url = `catenarys://admin:${password}@${servers}`
  const client = await connect(url, { timeoutMs: 60_000, connectTimeoutMs: 60_000 })
  await writeKeys(round, client, Client)
  const flags = ['--url', url, '--timeout', '60s']
  catenary(['znode', 'create', `/${round}`, `written in the ${round} round`, ...flags])
  contents.znodes[`/${round}`] = `written in the ${round} round`
  // Each user may read the keys of the round after which it is named.
  users[round] = `password-of-the-${round}-round`
  catenary(['user', 'add', round, `read:${round}/`, '--password-file', '-', ...flags], users[round])
  return client
}

async function causeSnapshots() {
  await withTree(async (tree) => {
    await tree.create('/zeros', '')
    for (let i = 0; i < ZEROS.count; i++) await tree.setData('/zeros', new Uint8Array(ZEROS.bytes))
    await tree.delete('/zeros')
  })
  const hasSnapshot = (node) => {
    const folder = join(nodeDirectory(node).coordinatorPath, 'snapshots')
    return existsSync(folder) && readdirSync(folder).some((file) => file.endsWith('.snapshot'))
  }
  await until('each coordinator has a snapshot', () => NODES.every(hasSnapshot))
}

/** Kills all processes while writes are in flight. Those writes may or may not have happened. */
async function killUnderLoad(client) {
  const inFlight = {}
  let count = 0
  const ended = Promise.all(running.map(({ closed }) => closed))
  const writer = async () => {
    while (running.length > 0) {
      const key = `load/${count++}`
      inFlight[key] = { value: `value of ${key}` }
      const written = client.put(key, inFlight[key].value)
      if (count >= WRITES_BEFORE_KILL && Object.keys(inFlight).length > WRITERS / 2) killAll()
      await written
      contents.strings[key] = inFlight[key]
      delete inFlight[key]
      await sleep(Math.random() * 10) // so the writes are at different members
    }
  }
  await Promise.race([ended, Promise.all(Array.from({ length: WRITERS }, writer)).then(() => ended)])
  return inFlight
}

// The first round is in the stores and in the coordinators' snapshots. The second follows it in the logs.
const users = {}
const [token] = /cat1_\S+/.exec(catenary(['node', 'init', ...flagsOf('a')]))
for (const node of NODES) await start(node, ...(node === 'a' ? [] : ['--join', token])).says('is ready')
await untilRedundant()
await (await write('first')).close()
await causeSnapshots()
for (const { child } of running) child.kill('SIGTERM')
await Promise.all(running.map(({ closed }) => closed))
running = []
for (const node of NODES) start(node)
await untilRedundant()
const inFlight = await killUnderLoad(await write('second'))

writeFileSync(join(directory, 'contents.json'), JSON.stringify({ ...contents, users, inFlight }))
packRecording(`three-nodes/${name}`, directory, NODES)
rmSync(directory, { recursive: true })
process.exit() // the client still retries its writes
