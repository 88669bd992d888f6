/** Runs real servers on small file systems. Mounting them needs root. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, type TestContext, test } from 'vitest'
import { type Client, connect, type StoreError } from '../../client/index.ts'
import { type LocalClusterOptions, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import { builtEntry, membersOf, STORY_TIMEOUT_MS, until, untilDropped } from '../support/cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

const LARGE_VALUE_BYTES = 1_000_000
const TEST_OPTIONS = { timeout: 2 * STORY_TIMEOUT_MS }

/**
 * Starts three servers, a coordinator and a client. The servers in `sizes` get a small disk, such as '90m'
 * for 90 MiB. The coordinator shares n1's disk. Skips the test if this user may not mount a file system.
 */
async function startOnDisks(
  { skip, onTestFinished }: TestContext,
  sizes: Record<string, string>,
  more: Partial<LocalClusterOptions> = {},
) {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-full-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const mount = (at: string, ...how: string[]) => {
    mkdirSync(at, { recursive: true })
    if (spawnSync('mount', [...how, at]).status !== 0) skip('this user may not mount a file system')
    onTestFinished(() => void execFileSync('umount', ['--lazy', at]))
  }
  const diskOf = (name: string) => join(directory, `disk-${name}`)
  for (const [name, size] of Object.entries(sizes)) {
    mount(diskOf(name), '-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs')
    const processesOnDisk = name === 'n1' ? [name, 'coordinator-1'] : [name]
    for (const owner of processesOnDisk) {
      mkdirSync(join(diskOf(name), owner))
      mount(join(directory, owner), '--bind', join(diskOf(name), owner))
    }
  }

  const cluster = await prepareLocalCluster({
    directory,
    entry: builtEntry(),
    coordinators: 1,
    sessionTimeoutMs: 10_000,
    silenceMs: 10_000,
    redis: 'proxy',
    ...more,
  })
  onTestFinished(() => cluster.kill())
  for (const each of cluster.processes) each.start()
  await cluster.untilWhole({ timeoutMs: STORY_TIMEOUT_MS })
  const client = await connect({ servers: cluster.clientServers, timeoutMs: 60_000 })
  onTestFinished(() => client.close())

  const runCommand = (...words: string[]) => {
    const args = [builtEntry(), ...words, '--servers', cluster.clientServers.join(',')]
    return spawnSync(process.execPath, args, { encoding: 'utf8' })
  }
  // The servers must refuse writes early enough that the file system never does.
  const expectNoEnospc = () => {
    for (const each of cluster.processes) expect(each.output).not.toContain('ENOSPC')
  }
  return { cluster, client, directory, diskOf, runCommand, expectNoEnospc }
}

/**
 * Lets each writer put new keys until it is refused, which must happen with the definite error `DISK_FULL`.
 *
 * @returns the stored keys, and the refused ones.
 */
async function fillStore(
  client: Client,
  prefix: string,
  { writers, valueBytes = LARGE_VALUE_BYTES }: { writers: number; valueBytes?: number },
) {
  const stored: string[] = []
  const refused: string[] = []
  const value = new Uint8Array(valueBytes).fill(7)
  const write = async () => {
    for (;;) {
      const key = `${prefix}/${Math.random()}`
      const error = await client.put(key, value).then(() => null, asStoreError)
      if (error !== null) {
        expect(error, error.message).toMatchObject({ code: 'DISK_FULL', outcome: 'definite' })
        refused.push(key)
        return
      }
      stored.push(key)
    }
  }
  await Promise.all(Array.from({ length: writers }, write))
  return { stored, refused }
}

const asStoreError = (error: unknown) => error as StoreError

/** Repeats the put of a large value until it succeeds. */
const untilWritten = (client: Client, key: string) =>
  until(`${key} is written`, () =>
    client.put(key, new Uint8Array(LARGE_VALUE_BYTES)).then(
      () => true,
      () => false,
    ),
  )

const SMALL_DISKS = { n1: '90m', n2: '90m', n3: '90m' }

test.for(['craq', 'primary-backup'] as const)(
  '%s: full disks refuse new values, but allow reads, deletes and backups, also after a restart',
  TEST_OPTIONS,
  async (protocol, context) => {
    const { cluster, client, directory, runCommand, expectNoEnospc } = await startOnDisks(
      context,
      SMALL_DISKS,
      { protocol },
    )
    const { stored, refused } = await fillStore(client, 'large', { writers: 40 })
    // Values of 1 MB must fill about half of a 90 MiB disk, or more, before writes are refused.
    expect(stored.length).toBeGreaterThan(45)
    for (const key of refused) expect(await client.get(key)).toBeNull()
    // Health reports a full disk. If the server has regained a little room by now, it says how much is left.
    expect(runCommand('health').stdout).toMatch(/n1: its disk (is full|has room for)/)
    expect(runCommand('backup', join(directory, 'backup')).status).toBe(0)

    // A server overestimates the space for changes that it has not flushed yet, so a few more values may fit.
    await fillStore(client, 'rest', { writers: 1 })

    // Redis clients get the error that a full Redis gives.
    const redis = await RedisWire.open(cluster.redisPort('n2'))
    const set = async () => redis.ask('set', `redis/${Math.random()}`, 'x'.repeat(LARGE_VALUE_BYTES))
    await until('a SET is refused', async () => (await set()).startsWith('-OOM '))
    redis.close()

    // All processes restart on their full disks, and have all values.
    await cluster.kill()
    for (const each of cluster.processes) each.start()
    await cluster.untilWhole({ timeoutMs: STORY_TIMEOUT_MS })
    const newClient = await connect({ servers: cluster.clientServers, timeoutMs: 60_000 })
    context.onTestFinished(() => newClient.close())
    for (const key of stored) expect((await newClient.get(key))?.value.length).toBe(LARGE_VALUE_BYTES)

    // Deleting 20 values makes room for new ones.
    for (const key of stored.slice(0, 20)) await newClient.delete(key)
    // A store frees the pages of deleted values at its next flush, so the room may return in parts.
    let refilledCount = 0
    await until('the room of the deleted values is used again', async () => {
      refilledCount += (await fillStore(newClient, 'again', { writers: 8 })).stored.length
      return refilledCount > 12 // most of the 20 deleted values
    })
    expectNoEnospc()
  },
)

test('many chains and small values do not exhaust the disk reserve', TEST_OPTIONS, async (context) => {
  const { client, diskOf, expectNoEnospc } = await startOnDisks(
    context,
    { n1: '48m', n2: '48m', n3: '48m' },
    { chains: 6 },
  )
  const { stored } = await fillStore(client, 'small', { writers: 200, valueBytes: 1500 })

  // Deletes need room in the log, which comes from the reserve. Afterwards a write fits again.
  for (let i = 0; i < stored.length; i += 500)
    await Promise.all(stored.slice(i, i + 500).map((key) => client.delete(key)))
  await untilWritten(client, 'after deletes')
  expect(statfsSync(diskOf('n1')).bavail, 'free blocks').toBeGreaterThan(0)
  expectNoEnospc()
})

test('keys expire on full disks, and make room', TEST_OPTIONS, async (context) => {
  const { client, expectNoEnospc } = await startOnDisks(context, SMALL_DISKS)
  const { stored } = await fillStore(client, 'large', { writers: 8 })
  await fillStore(client, 'rest', { writers: 1 }) // uses the room that concurrent writers have left
  for (const key of stored.slice(0, 20)) await client.expire(key, { inMs: 100 })
  await untilWritten(client, 'after expiry')
  expectNoEnospc()
})

test(
  'a member with a small disk leaves without a failed write, and returns when its disk has grown',
  TEST_OPTIONS,
  async (context) => {
    const { cluster, client, diskOf, expectNoEnospc } = await startOnDisks(context, { n2: '48m' })
    // These 80 values of 1 MB do not fit on the 48 MiB of n2.
    for (const round of ['a', 'b'])
      await Promise.all(
        Array.from({ length: 40 }, (_, i) => client.put(`${round}${i}`, new Uint8Array(LARGE_VALUE_BYTES))),
      )
    await untilDropped(cluster, 'n2')
    await until('the manager says why n2 stays out', async () =>
      /n2 has (no|hardly any) room/.test(JSON.stringify((await cluster.serverStatus('n1'))?.managerNotes)),
    )
    expect(await membersOf(cluster)).toHaveLength(2)

    execFileSync('mount', ['-o', 'remount,size=400m', diskOf('n2')])
    await cluster.untilWhole({ timeoutMs: STORY_TIMEOUT_MS })
    expectNoEnospc()
  },
)

function tryToCreateLargeZnode(coordinator: string): void {
  const words = ['znode', 'create', `/z${Math.random()}`, 'x'.repeat(100_000), '--coordinator', coordinator]
  spawnSync(process.execPath, [builtEntry(), ...words], { timeout: 10_000 })
}

test(
  'the cluster recovers after another program fills and frees all disks',
  TEST_OPTIONS,
  async (context) => {
    const { cluster, client, diskOf } = await startOnDisks(context, SMALL_DISKS)
    await client.put('before', 'kept')

    // The other program writes a file that is larger than the disk.
    const fillerOf = (name: string) => join(diskOf(name), 'filler')
    const fillDisk = (name: string) =>
      expect(() => writeFileSync(fillerOf(name), Buffer.alloc(100e6))).toThrow('ENOSPC')
    for (const name of Object.keys(SMALL_DISKS)) fillDisk(name)

    // The logs still have some room. Use it up with deletes of a long key, and with large znodes.
    const hasFailed = (name: string) => cluster.process(name).output.includes('ENOSPC')
    await until(
      'a server and the coordinator have failed',
      async () => {
        await client.delete('k'.repeat(4000), { timeoutMs: 500 }).catch(() => {})
        tryToCreateLargeZnode(cluster.address('coordinator-1'))
        return hasFailed('coordinator-1') && Object.keys(SMALL_DISKS).some(hasFailed)
      },
      STORY_TIMEOUT_MS,
    )

    // A failed server restarts by itself as soon as its disk has room. The coordinator is paused, so that the
    // server has to wait in that restart. Meanwhile its disk fills again.
    const victim = Object.keys(SMALL_DISKS).find(hasFailed) ?? ''
    const untilVictimSays = (text: string) => until(text, () => cluster.process(victim).output.includes(text))
    cluster.process('coordinator-1').signal('SIGSTOP')
    rmSync(fillerOf(victim))
    await untilVictimSays('data server has stopped')
    fillDisk(victim)
    await untilVictimSays('the disk has filled again')

    // The other program frees all disks.
    for (const name of Object.keys(SMALL_DISKS)) rmSync(fillerOf(name))
    cluster.process('coordinator-1').signal('SIGCONT')
    await untilWritten(client, 'after')
    await cluster.untilWhole({ timeoutMs: STORY_TIMEOUT_MS })
    expect((await client.get('before'))?.text()).toBe('kept')
  },
)
