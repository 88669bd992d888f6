/** Tests corrupt logs and failing disks (docs/internals/ARCHITECTURE.md). */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { coordinator as openCoordinatorClient } from '../../client/coordinator/client.ts'
import { type Client, connect } from '../../client/index.ts'
import { serverRegistrationPath } from '../../runtime/cluster-znodes.ts'
import { type LocalCluster, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import type { StoreProcess } from '../../server/node/local/store-process.ts'
import { builtEntry, startTestCluster, type TestCluster, until, untilDropped } from '../support/cluster.ts'
import { lastLogSegment } from '../support/torn-log.ts'

const KEY_COUNT = 200
const textOf = (n: number) => `value ${n}`

const lastSegment = (cluster: LocalCluster, name: string) => lastLogSegment(cluster.dataDirectory(name))

/** Returns the line with which a process refuses to start. Its exit status must be 1; a crash gives 70. */
async function refusalOf(child: StoreProcess): Promise<string> {
  child.start()
  expect(await child.exited).toBe(1)
  return child.output.trimEnd().split('\n').at(-1) ?? ''
}

function flipByteInTheMiddle(file: string): void {
  const bytes = readFileSync(file)
  const middle = bytes.length >> 1
  bytes[middle] = (bytes[middle] ?? 0) ^ 0x10
  writeFileSync(file, bytes)
}

/** Cuts `bytes` off the end of the written data. After a kill, the file has many zeros after that data. */
function shorten(file: string, bytes: number): void {
  const content = readFileSync(file)
  const zerosAt = content.indexOf(Buffer.alloc(1000))
  truncateSync(file, (zerosAt === -1 ? content.length : zerosAt) - bytes)
}

/** Checks that `health` reports a wiped coordinator. Then removes it, and adds it with the same ports. */
function readmitCoordinator(cluster: LocalCluster, name: string): void {
  const addresses = cluster.coordinatorAddresses.join()
  const run = (...words: string[]) =>
    spawnSync(process.execPath, [builtEntry(), ...words, '--coordinator', addresses], { encoding: 'utf8' })
  const health = run('health', '--timeout', '2s')
  expect(health.status).toBe(1)
  expect(health.stdout + health.stderr).toMatch(
    /coordinator \S+ has lost the data directory.*coordinator replace/s,
  )

  const list = JSON.parse(run('coordinator', 'list', '--json').stdout)
  const wiped = list.members.find(({ state }: { state: string }) => /not admitted/.test(state))
  const clientPort = wiped.client.split(':').at(-1)
  expect(run('coordinator', 'remove', name).status).toBe(0)
  expect(run('coordinator', 'add', `${name}=${wiped.peer}:${clientPort}`).status).toBe(0)
}

describe('corrupt logs', () => {
  let testCluster: TestCluster
  let cluster: LocalCluster
  let client: Client

  beforeAll(async () => {
    testCluster = await startTestCluster({ sessionTimeoutMs: 4000 })
    cluster = testCluster.cluster
    client = await testCluster.connect()
    await Promise.all(Array.from({ length: KEY_COUNT }, (_, n) => client.put(`key/${n}`, textOf(n))))
  })
  afterAll(async () => {
    // Level 60 is "fatal" in the logs of pino.
    const processesWithBugs = cluster.processes.filter(({ output }) => output.includes('"level":60'))
    await testCluster.close({ failed: processesWithBugs.length > 0 })
    expect(processesWithBugs.map(({ name }) => name)).toEqual([])
  })

  async function findFollower(): Promise<string> {
    let leader: string | null = null
    await until('there is a leader', async () => {
      leader = await cluster.leader()
      return leader !== null
    })
    return cluster.coordinators.find(({ name }) => name !== leader)?.name ?? ''
  }

  /**
   * Checks the values of all keys. It reads them three times to reach every replica, because the client
   * goes to the next replica after a pause.
   */
  async function expectAllValues(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      await sleep(5)
      const values = await client.getMany(Array.from({ length: KEY_COUNT }, (_, n) => `key/${n}`))
      expect(values.map((value) => value?.text())).toEqual(
        Array.from({ length: KEY_COUNT }, (_, n) => textOf(n)),
      )
    }
  }

  // A longer cut may fall exactly between two records, and then the server finds no incomplete one.
  test.each([
    ['a few bytes short', { bytes: 3, alwaysSplitsRecord: true }],
    ['many records short', { bytes: 2000, alwaysSplitsRecord: false }],
  ])(
    'a server whose log is cut short rejoins, and reports any incomplete record: %s',
    async (_, { bytes, alwaysSplitsRecord }) => {
      const server = cluster.process('n2')
      await server.kill()
      const segment = lastSegment(cluster, 'n2')
      const reports = () =>
        server.output.split('\n').filter((line) => line.includes('incomplete record, which was removed'))
      const countBefore = reports().length
      shorten(segment, bytes)
      await client.put('meanwhile', `after a cut of ${bytes} bytes`)
      server.start()
      await cluster.untilWhole()

      const newReports = reports().slice(countBefore)
      if (alwaysSplitsRecord) expect(newReports).toHaveLength(1)
      if (newReports.length > 0) expect(newReports.at(-1)).toContain(segment)
      await expectAllValues()
      expect((await client.get('meanwhile'))?.text()).toBe(`after a cut of ${bytes} bytes`)
    },
  )

  test('a server with a flipped byte in its log starts, keeps the log aside, and is rebuilt', async () => {
    const server = cluster.process('n3')
    expect(await server.stop()).toBe(0)
    const segment = lastSegment(cluster, 'n3')
    flipByteInTheMiddle(segment)
    await client.put('meanwhile', 'without n3')
    server.start()
    await cluster.untilWhole()
    expect(server.output).toMatch(/c0 is damaged on this server: log segment .* is corrupt at byte \d+/)
    expect(server.output).toMatch(/The damaged log is kept in .*aside/)
    await expectAllValues()
  })

  test('a coordinator with a corrupt log refuses to start, and must be added again if wiped', async () => {
    const name = await findFollower()
    const coordinator = cluster.process(name)
    expect(await coordinator.stop()).toBe(0)
    const segment = lastSegment(cluster, name)
    flipByteInTheMiddle(segment)
    const refusal = await refusalOf(coordinator)
    expect(refusal).toContain(segment)
    expect(refusal).toMatch(/corrupt at byte \d+: .*Keep its directory/)
    await client.put('meanwhile', `without ${name}`)

    // Deleting only the log does not help. The file `wal-extent` records how long the log must be.
    const directory = join(cluster.options.directory, name)
    for (const file of ['wal', 'wal-extent']) rmSync(join(directory, file), { recursive: true })
    expect(await refusalOf(coordinator)).toMatch(/has lost its log.*coordinator replace/)

    // With an empty directory it starts, but the others do not admit it.
    rmSync(directory, { recursive: true })
    coordinator.start()
    await until(
      `${name} is refused`,
      async () => (await cluster.coordinatorStatus(name))?.admission === 'refused',
    )
    expect(coordinator.output).toContain('has forgotten its votes and takes no part')

    readmitCoordinator(cluster, name)
    await until(`${name} has what the leader has`, async () => {
      const leader = await cluster.leader()
      if (leader === null) return false
      const [status, leaderStatus] = await Promise.all(
        [name, leader].map((one) => cluster.coordinatorStatus(one)),
      )
      return status?.leader === leader && status?.['znodes'] === leaderStatus?.['znodes']
    })
    await expectAllValues()
  })

  test('a coordinator removes a half-written record at the end of its log, and rejoins', async () => {
    const name = await findFollower()
    const coordinator = cluster.process(name)
    await coordinator.kill()
    const segment = lastSegment(cluster, name)
    shorten(segment, 3)
    coordinator.start()
    await until(`${name} is back`, async () => (await cluster.coordinatorStatus(name))?.leader != null)
    expect(coordinator.output).toContain('incomplete record, which was removed')
    await expectAllValues()
  })
})

/** Whether this user may mount a small file system, which usually needs root. */
const MAY_MOUNT = (() => {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-mount-'))
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', directory], { stdio: 'ignore' })
    execFileSync('umount', [directory], { stdio: 'ignore' })
    return true
  } catch {
    return false
  } finally {
    rmSync(directory, { recursive: true })
  }
})()

const SMALL_DISK_MIB = 72

function fillDiskWith(file: string): void {
  expect(() => writeFileSync(file, Buffer.alloc(SMALL_DISK_MIB * 1024 * 1024))).toThrow(/ENOSPC/)
}

/** Runs a test on a cluster with one coordinator. The data directory of n2, `disk`, is a small tmpfs. */
async function withSmallDisk(
  options: { readonly sessionTimeoutMs?: number },
  story: (cluster: LocalCluster, disk: string) => Promise<void>,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-cluster-'))
  const cluster = await prepareLocalCluster({ directory, entry: builtEntry(), coordinators: 1, ...options })
  const disk = join(directory, 'n2')
  mkdirSync(disk)
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${SMALL_DISK_MIB}m`, 'tmpfs', disk])
  try {
    for (const each of cluster.processes) each.start()
    await cluster.untilWhole()
    await story(cluster, disk)
  } finally {
    await cluster.kill()
    execFileSync('umount', [disk])
    rmSync(directory, { recursive: true, force: true })
  }
}

test.skipIf(!MAY_MOUNT)(
  'a server with a full disk leaves its chains, reports the reason, and returns when there is space',
  () =>
    withSmallDisk({ sessionTimeoutMs: 8000 }, async (cluster, disk) => {
      const [n2, coordinator] = [cluster.process('n2'), cluster.process('coordinator-1')]
      const healthz = () => fetch(`http://127.0.0.1:${cluster.httpPort('n2')}/healthz`)
      const client = await connect({
        servers: cluster.clientServers,
        timeoutMs: 60_000,
        connectTimeoutMs: 60_000,
      })
      // Every byte of the value is the number of its key.
      const putMegabyte = (n: number) => client.put(`key/${n}`, new Uint8Array(1_000_000).fill(n))
      await putMegabyte(0)

      // The disk fills completely while a write is on its way to n2. If n2 saw the full disk first, the
      // manager would remove n2 from the chain before a write fails. So n2 is paused, and so is the
      // coordinator, in whose process the manager runs.
      coordinator.signal('SIGSTOP')
      n2.signal('SIGSTOP')
      const written = putMegabyte(1)
      await until(
        'the head n1 has the uncommitted write',
        async () => (await cluster.serverStatus('n1'))?.replicas[0]?.dirty === 1,
      )
      fillDiskWith(join(disk, 'filler'))
      n2.signal('SIGCONT')
      await until('n2 is unhealthy', async () => (await healthz()).status !== 200)
      coordinator.signal('SIGCONT')
      await written

      // n2 reports the failure, and the chain goes on without it.
      const health = await healthz()
      expect(health.status).toBe(503)
      // Either the log or the store may be the first to find the disk full.
      expect(await health.text()).toMatch(/(log|store) in .*n2.* cannot be written: ENOSPC/)
      await untilDropped(cluster, 'n2')
      expect(n2.output).toMatch(/ENOSPC.*the disk failed: leaving every chain/)
      expect((await cluster.serverStatus('n2'))?.storage).toContain('ENOSPC')
      await client.put('without n2', 'x')

      // n2 refuses to start while its disk is full.
      expect(await n2.stop()).toBe(0)
      // Fill the disk again, because stopping the server may have freed space: a log that has not failed
      // releases its reserved space when it closes.
      fillDiskWith(join(disk, 'more'))
      expect(await refusalOf(n2)).toMatch(/ENOSPC/)

      // With a larger disk, n2 returns.
      execFileSync('mount', ['-o', 'remount,size=400m', disk])
      n2.start()
      await cluster.untilWhole()
      expect((await healthz()).status).toBe(200)
      for (const n of [0, 1]) expect((await client.get(`key/${n}`))?.value[0], `key/${n}`).toBe(n)
      await client.close()
    }),
)

test.skipIf(!MAY_MOUNT)(
  'a server whose session expires while its disk is full waits for space, and returns',
  () =>
    withSmallDisk({}, async (cluster, disk) => {
      const n2 = cluster.process('n2')

      // n2 is paused until its session expires. To register again, it must write a new incarnation to disk.
      n2.signal('SIGSTOP')
      const tree = openCoordinatorClient({ servers: cluster.coordinatorAddresses })
      const isExpired = async () => (await tree.exists(serverRegistrationPath('n2'))) === null
      await until('the session has expired', isExpired).finally(() => tree.close())
      fillDiskWith(join(disk, 'filler'))
      n2.signal('SIGCONT')
      await until('n2 has met the full disk', () => n2.output.includes('ENOSPC'))
      expect(n2.output).toMatch(/ENOSPC.*nextIncarnation.*the disk failed: leaving every chain/)
      // The failed write has left no temporary file.
      expect(readdirSync(disk).filter((name) => name.endsWith('.tmp'))).toEqual([])
      rmSync(join(disk, 'filler'))
      await cluster.untilWhole()
    }),
)
