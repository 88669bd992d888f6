// Records the data directories and a backup of a release, for test/cluster/releases.full.test.ts. It runs
// that release's own code. Usage: node test/releases/record.mjs <built checkout> <name>
//
// The archive has the same data three times: in the directories of a coordinator and a server, in their backup,
// and in the directory of a `catenary node`. That node's secret and passwords protect nothing else.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const [checkout, name] = process.argv.slice(2)
if (name === undefined) throw new Error('name a built checkout and its release')
const built = (path) => resolve(checkout, 'dist', path)
const { startLocalCluster } = await import(built('server/node/local/local-cluster.js'))
const { NODE_PORT_OPTION_NAMES } = await import(built('server/node/node-directory.js'))
const { connect } = await import(built('client/index.js'))
const { Client } = await import(built('client/client.js'))

const YEAR_2200 = Date.UTC(2200, 0)
const directory = mkdtempSync(join(tmpdir(), 'catenary-release-'))
const entry = built('cli/main.js')
const catenary = (...words) => execFileSync(process.execPath, [entry, ...words])

/** The data that the test expects to find. Each character of a key or value is one byte. */
const contents = { strings: {}, hashes: {}, collections: {}, znodes: {} }
const bytes = (text) => Buffer.from(text, 'latin1')

/** Maps each type to the command that adds members, and its arguments for the member with a number. */
const ADDITIONS = {
  set: ['SADD', (i) => [`m${i}`]],
  zset: ['ZADD', (i) => [String(i / 4 - 2), `m${i}`]],
  list: ['RPUSH', (i) => [`m${i}`]],
}

async function writeCollection(client, key, type, count, expiresAt) {
  const [command, argumentsOf] = ADDITIONS[type]
  const members = Array.from({ length: count }, (_, i) => argumentsOf(i))
  const expiry = expiresAt === undefined ? [] : [['PEXPIREAT', String(expiresAt)]]
  await Client.commandsOn(client, bytes(key)).write([[command, ...members.flat()], ...expiry], {})
  const texts = members.map((member) => member.join(' '))
  contents.collections[key] = { type, members: type === 'list' ? texts : texts.sort(), expiresAt }
}

/** Writes one round, and closes the client. `flags` tell a command where the cluster is. */
async function write(round, client, flags) {
  const put = async (key, value, expiresAt) => {
    await client.put(bytes(key), bytes(value), expiresAt === undefined ? {} : { expiresAt })
    contents.strings[key] = { value, expiresAt }
  }
  for (let i = 0; i < 8; i++) await put(`${round}/${i}`, `value ${i}`)
  await put('overwritten', round)
  await put(`${round}\0\xff`, '\0\xfe\xff')
  await put(`${round}/expiring`, 'until 2200', YEAR_2200)
  for (const end of ['a', 'b']) await put(`{long}${'k'.repeat(3000)}${round}${end}`, end, YEAR_2200)
  await client.delete(`first/${round.length}`)
  delete contents.strings[`first/${round.length}`]
  for (const key of [`${round}/hash`, `${'h'.repeat(2500)}${round}`]) {
    contents.hashes[key] = { name: 'Ada', born: '1815' }
    await client.hash(key).set(contents.hashes[key])
  }
  for (const type of Object.keys(ADDITIONS)) {
    await writeCollection(client, `${round}/${type}`, type, 200)
    await writeCollection(client, `\0${round}/${type}`, type, 3, YEAR_2200)
    await writeCollection(client, `${type.repeat(700)}${round}`, type, 2, YEAR_2200)
  }
  await client.close()
  catenary('znode', 'create', `/${round}`, `written in the ${round} round`, ...flags)
  contents.znodes[`/${round}`] = `written in the ${round} round`
}

// A clean stop flushes the first round of writes to the store. A kill leaves the second round only in the log.
async function recordProcesses() {
  const shape = { coordinators: 1, servers: 1, chains: 2, replication: 1, sessionTimeoutMs: 1000 }
  const cluster = await startLocalCluster({ directory, entry, ...shape })
  const flags = ['--coordinator', cluster.coordinatorAddresses[0]]
  try {
    await write('first', await connect({ servers: cluster.clientServers }), flags)
    await cluster.servers[0].stop()
    cluster.servers[0].start()
    await cluster.untilWhole()
    await write('second', await connect({ servers: cluster.clientServers }), flags)
    catenary('backup', 'take', join(directory, 'all.backup'), ...flags)
  } finally {
    await cluster.kill()
  }
}

async function recordNode() {
  const data = join(directory, 'node')
  const read = (file) => readFileSync(join(data, file), 'utf8').trim()
  const own = ['--data', data, '--host', '127.0.0.1']
  catenary('node', 'init', ...own, ...NODE_PORT_OPTION_NAMES.map((option) => `--${option}=0`))
  const url = `catenarys://admin:${read('admin.password')}@127.0.0.1:${JSON.parse(read('node.json')).ports.port}`
  for (const [round, signal] of Object.entries({ first: 'SIGTERM', second: 'SIGKILL' })) {
    const node = spawn(process.execPath, [entry, 'node', ...own], { stdio: ['ignore', 'pipe', 'inherit'] })
    const closed = once(node, 'close')
    try {
      await new Promise((resolve, reject) => {
        node.stdout.on('data', (text) => text.includes('is ready') && resolve())
        closed.then(() => reject(new Error('the node has ended')))
      })
      await write(round, await connect(url), ['--url', url])
    } finally {
      node.kill(signal)
      await closed
    }
  }
  // The coordinator ends, and removes its lock, when it has noticed the end of its node.
  while (existsSync(join(data, 'coordinator', 'lock'))) await sleep(50)
}

await recordProcesses()
await recordNode()
writeFileSync(join(directory, 'contents.json'), JSON.stringify(contents))
const archive = join(import.meta.dirname, `${name}.tar.gz`)
const files = ['contents.json', 'all.backup', 'coordinator-1', 'n1', 'node']
// A lock has the name of this machine.
execFileSync('tar', ['-czf', archive, '--owner=0', '--group=0', '--exclude=lock', '-C', directory, ...files])
rmSync(directory, { recursive: true })
console.log(`wrote ${archive}`)
