/**
 * Measures a cluster with many keys: the rate of `catenary import`, the memory of a server, the time until
 * the first read after all processes restart, and how much the restart of one member delays reads at another
 * member.
 *
 *     npm run bench memory -- [keys] [ordered | scattered] [main.js of another build]
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { type Client, connect } from '../../client/index.ts'
import { buildOutputPath } from '../../compare/systems/built-files.ts'
import { ycsbKeyName } from '../../compare/workload/fnv-hash.ts'
import { type LocalCluster, startLocalCluster } from '../../launcher/local-cluster.ts'
import { formatRatePerSecond } from '../../runtime/number-text.ts'

const [count = '1000000', order = 'ordered', entry = buildOutputPath('cli/main.js')] = process.argv.slice(2)
const KEYS = Number(count)
const VALUE = 'v'.repeat(100)
const SAMPLE_MS = 500

/**
 * Returns the nth key to import, in sorted or in scattered order. Both occur in practice: keys from an
 * export, a backup or etcd are sorted, and keys from Redis are not.
 */
const keyOf = order === 'ordered' ? (n: number) => `user${String(n).padStart(12, '0')}` : ycsbKeyName

function* lines(): Generator<string> {
  for (let n = 0; n < KEYS; ) {
    let text = ''
    while (n < KEYS && text.length < 60_000) text += `{"key":"${keyOf(n++)}","value":"${VALUE}"}\n`
    yield text
  }
}

async function importKeys(cluster: LocalCluster): Promise<void> {
  const peaks = { VmRSS: 0, RssAnon: 0 }
  const sampler = setInterval(() => {
    for (const { pid } of cluster.servers)
      for (const name of ['VmRSS', 'RssAnon'] as const) {
        const kib = new RegExp(`${name}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]
        peaks[name] = Math.max(peaks[name], Math.round(Number(kib) / 1024))
      }
  }, SAMPLE_MS)
  const began = performance.now()
  const args = [entry, 'import', '-', '--servers', cluster.clientServers.join()]
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'ignore', 'inherit'] })
  const [[status]] = await Promise.all([once(child, 'exit'), pipeline(lines(), child.stdin)]).finally(() =>
    clearInterval(sampler),
  )
  if (status !== 0) throw new Error('the import has failed')
  console.log(`import of ${KEYS} ${order} keys: ${formatRatePerSecond(KEYS / secondsSince(began))}`)
  console.log(
    `most resident memory of a server: ${peaks.VmRSS} MiB, without mapped files: ${peaks.RssAnon} MiB`,
  )
}

async function restart(cluster: LocalCluster): Promise<void> {
  await cluster.stop()
  const began = performance.now()
  for (const process of cluster.processes) process.start()
  const client = await connect({
    servers: cluster.clientServers,
    connectTimeoutMs: 60_000,
    readPolicy: 'head',
  })
  const found = await client.get(keyOf(KEYS - 1), { timeoutMs: 60_000 })
  if (found === null) throw new Error('a key is missing after the restart')
  console.log(`restart of everything, until the first strong read: ${secondsSince(began)} s`)
  await cluster.untilWhole()
  console.log(`until the chain has all its members serving: ${secondsSince(began)} s`)
  await readRate(client)
  const calm = await readRate(client)
  const tail = cluster.process((await cluster.chain())?.members.at(-1)?.server ?? '')
  await tail.kill()
  tail.start()
  console.log(`reads at the head: ${calm}, and while the tail restarts: ${await readRate(client)}`)
  await client.close()
}

async function readRate(client: Client): Promise<string> {
  const began = performance.now()
  let reads = 0
  const reader = async () => {
    for (; secondsSince(began) < 3; reads++) await client.get(keyOf(Math.floor(Math.random() * KEYS)))
  }
  await Promise.all(Array.from({ length: 64 }, reader))
  return formatRatePerSecond(reads / secondsSince(began))
}

const secondsSince = (began: number) => Math.round((performance.now() - began) / 100) / 10

const directory = mkdtempSync(join(tmpdir(), 'catenary-million-keys-'))
const cluster = await startLocalCluster({ directory, entry, logLevel: 'warn' })
try {
  await importKeys(cluster)
  await restart(cluster)
} finally {
  await cluster.kill()
  rmSync(directory, { recursive: true, force: true })
}
