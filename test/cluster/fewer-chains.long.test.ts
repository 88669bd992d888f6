/** Chains are added and removed, and slots are rebalanced, while clients write, watch, back up and restore. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { countBackupKeys, openBackup } from '../../cli/backup/backup-file.ts'
import { restoreKeys } from '../../cli/backup/restore-keys.ts'
import { takeBackup } from '../../cli/backup/take-backup.ts'
import type { Client } from '../../client/index.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { catenary } from '../cli/run-catenary.ts'
import { memberAt, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { commandsBelow, Operator } from '../support/runbook.ts'

const FEW_KEYS = 1000
/** Moving this many keys takes long enough to take a backup meanwhile. */
const MANY_KEYS = 20_000
const COUNTERS = ['count:a', 'count:b', 'count:c', 'count:d']

/** Runs `catenary` with these words, and returns its output. Throws its error output if it fails. */
async function run({ cluster }: TestCluster, ...words: string[]): Promise<string> {
  const env = {
    CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
    CATENARY_SERVERS: cluster.clientServers.join(),
  }
  const { status, stdout, stderr } = await catenary(words, { env })
  if (status !== 0) throw new Error(stderr)
  return stdout
}

/** Repeats `step` until `work` has ended. */
async function repeatDuring(work: Promise<unknown>, step: () => Promise<void>): Promise<void> {
  let isOver = false
  const repeat = async () => {
    while (!isOver) await step()
  }
  await Promise.all([
    repeat(),
    work.finally(() => {
      isOver = true
    }),
  ])
}

async function countKeys(client: Client): Promise<number> {
  let count = 0
  for await (const _ of client.scan({ prefix: 'key:' })) count++
  return count
}

test('removing chains deletes their files, and every write meanwhile is applied and watched once', () =>
  withCluster({ coordinators: 1, chains: 3 }, async (testCluster) => {
    const { cluster } = testCluster
    const [client, idleClient] = [await testCluster.connect(), await testCluster.connect()]
    await fill(client, FEW_KEYS)
    // The tag in braces puts each of these keys into the slot of a counter. They must expire after the move.
    for (const key of COUNTERS) await client.put(`{${key}}expiring`, 'x', { expiresInMs: 15_000 })
    // A chain that still has slots cannot be removed.
    await expect(run(testCluster, 'chain', 'remove', 'c1')).rejects.toThrow('give them to other chains first')

    const watch = client.watch('count:')
    await watch.ready()
    let count = 0
    // Increments each counter, and checks that the watch delivers exactly that change.
    const incrementAndWatch = async (watching = watch) => {
      count++
      for (const key of COUNTERS) {
        expect(await client.increment(key)).toBe(count)
        const changes = (await watching.nextPage()).map((one) => ({ key: one.key, text: one.text() }))
        expect(changes).toEqual([{ key, text: `${count}` }])
      }
    }

    // Remove c1 and c2 with the command of the runbook, while the increments go on.
    const [removeChains = ''] = commandsBelow('**Fewer chains.**')
    await repeatDuring(new Operator(cluster).type(removeChains), incrementAndWatch)
    await until('only the files of c0 are left', () =>
      cluster.servers.every(
        ({ name }) => readdirSync(join(cluster.dataDirectory(name), 'chains')).join() === 'c0',
      ),
    )
    await incrementAndWatch()

    // A watch resumes from positions that name removed chains.
    watch.close()
    const resumed = client.watch('count:', { fromSeq: watch.positions })
    await incrementAndWatch(resumed)

    // A client that was idle still has the old map of slots. It can write, and finds all keys.
    await Promise.all(COUNTERS.map((key) => idleClient.put(`{${key}}late`, 'sent with an outdated slot map')))
    expect(await countKeys(idleClient)).toBe(FEW_KEYS)

    // The logs of the removed chains cannot be replayed from their first entries, for any prefix.
    const logStarts = { c0: 1, c1: 1, c2: 1 }
    await expect(idleClient.watch('none', { fromSeq: logStarts }).next()).rejects.toMatchObject({
      code: 'POSITION_LOST',
    })

    await until('the moved keys have expired', async () =>
      (await client.getMany(COUNTERS.map((key) => `{${key}}expiring`))).every((found) => found === null),
    )

    // A chain is added again. It does not get the name of a removed one.
    await repeatDuring(run(testCluster, 'scale', '--chains', '2', '--wait'), () => incrementAndWatch(resumed))
    expect((await cluster.chains()).map(({ chain }) => chain).sort()).toEqual(['c0', 'c3'])
  }))

test('rebalancing gives the chains similar sizes, and backups taken meanwhile have every key', () =>
  withCluster({ coordinators: 1, chains: 2 }, async (testCluster) => {
    const [client, tree] = [await testCluster.connect(), testCluster.coordinator()]
    await fill(client, MANY_KEYS)

    // c0 has the slots 0 to 8191. Give nearly all of them to c1, and then even the chains out as the runbook
    // says. Take backups whenever slots are moving.
    const backups: string[] = []
    const move = async () => {
      await run(testCluster, 'slots', 'move', '100-8191', '--to', 'c1', '--wait')
      for (const command of commandsBelow('**Even chains.**'))
        await new Operator(testCluster.cluster).type(command)
    }
    await repeatDuring(move(), async () => {
      // During a move, a chain also holds keys that belong to the other one.
      const isMoving = (await testCluster.cluster.chain())?.holdsForeign
      if (!isMoving) return
      const path = join(testCluster.cluster.options.directory, `${backups.length}.backup`)
      const backup = await takeBackup(path, () => readClusterMetadata(tree))
      expect(countBackupKeys(backup.chains)).toBe(MANY_KEYS)
      backups.push(path)
    })

    const [c0, c1] = JSON.parse(await run(testCluster, 'slots', 'list', '--json')).chains
    expect(c0.keys + c1.keys).toBe(MANY_KEYS)
    // The sizes differ by less than 5 %.
    expect(c0.bytes / c1.bytes).toBeCloseTo(1, 1)

    // The first of these backups can be restored into a cluster of another shape.
    await withCluster({ coordinators: 1, servers: 1, replication: 1, chains: 3 }, async (other) => {
      await run(other, 'restore', backups[0] ?? expect.fail('no backup was taken'))
      expect(await countKeys(await other.connect())).toBe(MANY_KEYS)
    })
  }))

test('a restore into several chains stores every key, while slots move and a head fails', () =>
  withCluster({ coordinators: 1, servers: 1, replication: 1 }, async (source) => {
    const original = await source.connect()
    await fill(original, MANY_KEYS)
    for (let i = 0; i < 256; i++) {
      await original.put(Buffer.from(`key:${i}\xff`, 'latin1'), `not UTF-8 ${i}`)
      await original.put(`key:${i} expires`, `${i}`, { expiresInMs: 3_600_000 })
    }
    await original.hash('key:5 hash').set('field', 'value')
    const path = join(source.cluster.options.directory, 'all.backup')
    await takeBackup(path, () => readClusterMetadata(source.coordinator()))
    const backup = await openBackup(path)
    const chunks: Buffer[] = []
    for await (const chunk of backup.read()) chunks.push(chunk)

    await withCluster({ coordinators: 1, chains: 3 }, async (target) => {
      const client = await target.connect()
      // The restore reads the file from here, so each event happens in its middle.
      async function* read() {
        const bytes = Buffer.concat(chunks)
        const quarter = (i: number) => bytes.subarray((i * bytes.length) / 4, ((i + 1) * bytes.length) / 4)
        yield quarter(0)
        // The client may not know of this move when it forms its next transactions.
        await run(target, 'slots', 'move', '0-2000', '--to', 'c1', '--wait')
        yield quarter(1)
        await run(target, 'slots', 'move', '3000-4000', '--to', 'c2') // this move goes on beside the writes
        yield quarter(2)
        await target.cluster.process(await memberAt(target.cluster, 'head')).kill()
        yield quarter(3)
      }
      const counts = await restoreKeys({ ...backup, read }, client, { outstandingMax: 8192 })
      expect(counts).toEqual({ stored: MANY_KEYS + 2 * 256 + 1, expired: 0 })
      await until('the second move has ended', async () =>
        (await target.cluster.chains()).some(
          ({ chain, slots }) => chain === 'c2' && slots.flat().includes(3000),
        ),
      )
      expect(await contentsOf(client)).toEqual(await contentsOf(original))
      expect(String(await client.hash('key:5 hash').get('field'))).toBe('value')
    })
  }))

/** Returns the key, the value and the time of expiry of each plain key, as text. */
async function contentsOf(client: Client): Promise<string[]> {
  const lines: string[] = []
  for await (const item of client.scan({ prefix: 'key:' }))
    if (item.type === 'string')
      lines.push(`${Buffer.from(item.keyBytes).toString('hex')} ${item.text()} ${Number(item.expiresAt)}`)
  return lines
}

/** Writes the keys `key:0`, `key:1` and so on, many at a time. */
async function fill(client: Client, keyCount: number): Promise<void> {
  let next = 0
  const work = async () => {
    while (next < keyCount) await client.put(`key:${next++}`, 'v'.repeat(100))
  }
  await Promise.all(Array.from({ length: 512 }, work))
}
