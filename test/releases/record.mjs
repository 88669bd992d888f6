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
import { contents, packRecording, writeKeys } from './contents.ts'

const [checkout, name] = process.argv.slice(2)
if (name === undefined) throw new Error('name a built checkout and its release')
const built = (path) => resolve(checkout, 'dist', path)
const { startLocalCluster } = await import(built('server/node/local/local-cluster.js'))
const { NODE_PORT_OPTION_NAMES } = await import(built('server/node/node-directory.js'))
const { connect } = await import(built('client/index.js'))
const { Client } = await import(built('client/client.js'))

const directory = mkdtempSync(join(tmpdir(), 'catenary-release-'))
const entry = built('cli/main.js')
const catenary = (...words) => execFileSync(process.execPath, [entry, ...words])

/** Writes one round, and closes the client. `flags` tell a command where the cluster is. */
async function write(round, client, flags) {
  await writeKeys(round, client, Client)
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
packRecording(name, directory, ['all.backup', 'coordinator-1', 'n1', 'node'])
rmSync(directory, { recursive: true })
