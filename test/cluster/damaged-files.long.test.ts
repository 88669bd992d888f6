/**
 * Random cases on real files: one member of a chain of three, the *victim*, gets a damaged row, or its log or
 * store is damaged, cut short, deleted or replaced by an older copy. No wrong value is served, no
 * acknowledged write is lost, and the chain gets all its members back without an operator. The servers and
 * the coordinator run in this process, which makes a case cheap.
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { startCoordinatorProcess } from '../../coordinator/process/coordinator-process.ts'
import { areAllChainsFullyReplicated } from '../../server/node/cluster/chain-state.ts'
import {
  type RunningDataServer,
  startDataServerInThisProcess,
} from '../../server/node/process/server-process.ts'
import { replicationProtocolByName } from '../../workbench/protocols/hosts.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { until } from '../support/cluster.ts'
import { DirectServer } from '../support/direct-server.ts'
import { lastLogSegment } from '../support/torn-log.ts'

const CASE_COUNT = 100
const HOST = '127.0.0.1'
const SERVERS = ['n1', 'n2', 'n3']
const STORE = 'chains/c0'
const STORE_FILE = `${STORE}/data.mdb`
/** This key is written once and never deleted, so its row can be found in the store. */
const FIXED_KEY = 'balance'

/** The files of the stopped victim. */
interface VictimFiles {
  /** The victim's data directory. */
  readonly path: string
  /** A copy of the directory from before the last writes. */
  readonly oldPath: string
  /** The value of `FIXED_KEY`. */
  readonly value: string
  readonly rng: Rng
}

/** None of these damages the structure of an LMDB file, which could end this process. */
const DAMAGES: Readonly<Record<string, (files: VictimFiles) => void>> = {
  'a flipped bit in a row': ({ path, value, rng }) =>
    editFile(join(path, STORE_FILE), (bytes) => {
      const offset = rng.below(value.length)
      expect(bytes.includes(value)).toBe(true)
      // Free pages may have older copies of the row.
      for (let at = bytes.indexOf(value); at !== -1; at = bytes.indexOf(value))
        flipBitAt(bytes, at + offset, rng)
    }),
  'a flipped bit in the log': ({ path, rng }) =>
    editFile(lastLogSegment(path), (bytes) => flipBitAt(bytes, rng.below(bytes.length), rng)),
  'zeros in the log': ({ path, rng }) =>
    editFile(lastLogSegment(path), (bytes) => {
      const from = rng.below(bytes.length)
      bytes.subarray(from, from + rng.pick([512, 8192])).fill(0)
    }),
  'a log that is cut short': ({ path, rng }) =>
    fs.truncateSync(lastLogSegment(path), rng.below(fs.statSync(lastLogSegment(path)).size)),
  'a deleted log': ({ path, rng }) => remove(rng.pick([lastLogSegment(path), join(path, 'wal')])),
  'an old log': (files) => setBack(files, 'wal'),
  'a store that is cut to nothing': ({ path }) => fs.truncateSync(join(path, STORE_FILE)),
  'a deleted store': ({ path, rng }) => remove(join(path, rng.pick([STORE, STORE_FILE]))),
  'an old store': (files) => setBack(files, STORE),
  'an old directory': (files) => setBack(files, '.'),
}

function editFile(file: string, change: (bytes: Buffer) => void): void {
  const bytes = fs.readFileSync(file)
  change(bytes)
  fs.writeFileSync(file, bytes)
}

const flipBitAt = (bytes: Buffer, at: number, rng: Rng) =>
  void bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << rng.below(8)), at)

const remove = (path: string) => fs.rmSync(path, { recursive: true })

/** Replaces a file or folder with its older copy. */
function setBack({ path, oldPath }: VictimFiles, name: string): void {
  remove(join(path, name))
  fs.cpSync(join(oldPath, name), join(path, name), { recursive: true })
}

/** Starts a coordinator and its manager. Returns functions that start and stop the servers of one chain. */
async function startChain(directory: string, replication: 'craq' | 'primary-backup-local') {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.join('')))
  const logger = pino({ base: null }, { write: (line: string) => void lines.push(line) })
  const commonOptions = (id: string) => ({
    id,
    dataPath: join(directory, id),
    clusterName: 'catenary',
    transport: 'tcp',
    logger: logger.child({ part: id }),
  })
  const coordinator = await startCoordinatorProcess({
    ...commonOptions('coordinator-1'),
    members: [{ id: 'coordinator-1', host: HOST, peerPort: 0, clientPort: 0 }],
    httpHost: HOST,
    httpPort: 0,
    manager: null,
  })
  const manage = () =>
    coordinator.manage({
      options: {
        chainCount: 1,
        replicationFactor: SERVERS.length,
        replication,
        durability: 'sync',
        sessionTimeoutMs: 30_000,
        silenceMs: 30_000,
        demoteSlow: false,
      },
      limits: { graceMs: 0, quietMs: 0 },
    })
  let manager = manage()
  const running = new Map<string, RunningDataServer>()
  const statuses = () => Array.from(running.values(), (server) => server.status())
  const stop = async (id: string) => {
    await running.get(id)?.stop()
    running.delete(id)
  }
  onTestFinished(async () => {
    await manager.stop()
    await Promise.all(SERVERS.map(stop))
    await coordinator.stop()
    remove(directory)
  })
  return {
    running,
    stop,
    /** Stops all servers while no manager runs, so that all remain members. */
    async stopAll() {
      await manager.stop()
      await Promise.all(SERVERS.map(stop))
      manager = manage()
    },
    async start(id: string) {
      const server = await startDataServerInThisProcess({
        ...commonOptions(id),
        protocolNamed: (name) => replicationProtocolByName(name, () => ({ next: Math.random })),
        host: HOST,
        port: 0,
        httpPort: 0,
        zone: '',
        sessionTimeoutMs: null,
        coordinators: [`${HOST}:${coordinator.ports.client}`],
      })
      running.set(id, server)
    },
    untilWhole: () =>
      until(
        'three undamaged members serve',
        () =>
          areAllChainsFullyReplicated(statuses(), { chainCount: 1, memberCount: SERVERS.length }) &&
          statuses().every(({ damage }) => (damage?.marks.length ?? 0) === 0),
      ),
  }
}

/** Pairs each seed with a kind of damage, in rotation. */
const cases = Array.from({ length: CASE_COUNT }, (_, i) => {
  const damages = Object.entries(DAMAGES)
  const [name, damage] = damages[i % damages.length] ?? expect.unreachable()
  return { seed: i + 1, name, damage }
})

test.each(cases)('seed $seed: the chain recovers from $name', async ({ seed, damage }) => {
  const rng = new Rng(seed)
  const directory = fs.mkdtempSync(join(tmpdir(), 'catenary-damaged-'))
  const chain = await startChain(directory, rng.chance(0.8) ? 'craq' : 'primary-backup-local')
  const victim = rng.pick(SERVERS)
  const [path, oldPath] = [join(directory, victim), join(directory, 'old')]
  /** The newest acknowledged value of each key. It is null after a delete. */
  const acknowledged = new Map<string, string | null>()

  /** Gives each key a random value of 20 to 6,000 bytes, or sometimes deletes it. */
  async function write(keys: readonly string[]): Promise<void> {
    const servers = Array.from(chain.running.values(), ({ ports }) => `${HOST}:${ports.native}`)
    await using client = await connect({ servers, timeoutMs: 60_000 })
    for (const key of keys) {
      const isDeleted = key !== FIXED_KEY && rng.chance(0.1)
      const value = isDeleted ? null : `${key}=${rng.below(1e9)};`.padEnd(rng.scale(20, 6000), '.')
      await (value === null ? client.delete(key) : client.put(key, value))
      acknowledged.set(key, value)
    }
  }
  const someKeys = () => Array.from({ length: rng.between(5, 25) }, () => `key-${rng.below(30)}`)

  /** Reads every key at every server. A server that finds damage may refuse reads until it is rebuilt. */
  async function checkEveryServer(): Promise<void> {
    const port = (id: string) => chain.running.get(id)?.ports.native ?? 0
    for (const id of SERVERS) {
      const direct = await DirectServer.open({ options: {}, secret: null, port }, id)
      await until(`${id} answers`, async () => {
        const read = await direct.get([...acknowledged.keys()])
        if (read.ok)
          expect(read.values.map((value) => value?.text ?? null)).toEqual([...acknowledged.values()])
        return read.ok
      }).finally(() => direct.close())
    }
  }

  // Write keys, take a copy of the victim's directory, and write more keys.
  await Promise.all(SERVERS.map(chain.start))
  await chain.untilWhole()
  await write([FIXED_KEY, ...someKeys()])
  await chain.stop(victim)
  fs.cpSync(path, oldPath, { recursive: true })
  await chain.start(victim)
  await chain.untilWhole()
  await write(someKeys())

  // Stop either all servers or only the victim, and damage its files.
  const stopsAll = rng.chance(0.7)
  await (stopsAll ? chain.stopAll() : chain.stop(victim))
  if (!stopsAll) await write(someKeys())
  const files = { path, oldPath, value: acknowledged.get(FIXED_KEY) ?? '', rng }
  // Some cases imitate a kill. After one, the store lags behind the log, and so does `wal-extent`, the file
  // that records how long the log must be.
  if (rng.chance(0.6)) for (const name of ['wal-extent', STORE]) setBack(files, name)
  damage(files)

  // The victim returns first. In some cases a pause gives the manager the chance to trust it wrongly.
  const others = stopsAll ? SERVERS.filter((id) => id !== victim) : []
  for (const id of [victim, ...others]) {
    await chain.start(id)
    await until(`${id} has registered`, () => chain.running.get(id)?.status().admitted === true)
    await sleep(rng.pick([0, 200]))
  }
  await chain.untilWhole()
  await checkEveryServer()
  // Those reads may have found a damaged row, and so started a repair.
  await chain.untilWhole()
  await write(['afterwards'])
})
