/**
 * Tests an ensemble whose members stop, restart, or have the wrong data. `ensemble.down` stops a member
 * abruptly, and `ensemble.up` starts it from its data directory. Both take the member's number, from 1.
 */
import fs from 'node:fs'
import { afterEach, expect, test } from 'vitest'
import type { CoordinatorOptions } from '../../../coordinator/process/options.ts'
import {
  decodeRaftRecord,
  encodeRaftRecordPayload,
  RAFT_RECORD_TYPES,
} from '../../../coordinator/process/raft-records.ts'
import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { CREATE_FLAGS } from '../../../protocol/zookeeper/ops.ts'
import { openDataDirectory } from '../../../storage/directory/data-directory.ts'
import { openWal } from '../../../storage/wal/wal.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { Disconnected, type RawClient } from './raw-client.ts'

useCountedTime()

const WRITES_BEFORE_STOP = 300
const WRITES_IN_FLIGHT_MAX = 20

let ensemble: Ensemble
afterEach(() => ensemble.stop())

async function start(options: Partial<CoordinatorOptions> = {}): Promise<Ensemble> {
  ensemble = await Ensemble.start(3, options)
  return ensemble
}

const nextMember = (number: number) => (number % ensemble.numbers.length) + 1

/** Resumes the client's session at another member, as soon as that member serves clients. */
async function resume(client: RawClient, number: number): Promise<RawClient> {
  await client.closed
  const { session, lastZxid } = client
  return ensemble.connect(number, { session, lastZxid })
}

test.each(['leader', 'follower'] as const)(
  'a session survives the stop of the %s it was connected to',
  async (role) => {
    await start()
    const number = role === 'leader' ? await ensemble.leader() : await ensemble.follower()
    const client = await ensemble.connect(number)
    await client.create('/mine', 'kept', CREATE_FLAGS.ephemeral)
    await ensemble.down(number)
    const elsewhere = await resume(client, nextMember(number))
    expect(await elsewhere.get('/mine')).toBe('kept')
    expect((await elsewhere.set('/mine', 'changed')).err).toBe(ZK_ERRORS.Ok)
    expect((await elsewhere.stat('/mine'))?.ephemeralOwner).toBe(client.session.id)
  },
)

/** Writes rising numbers to /counter, and stops `leader` meanwhile. Returns the last acknowledged number. */
async function countWhileStopping(client: RawClient, leader: number): Promise<number> {
  const writesMax = 5_000
  let acknowledged = 0
  let isDisconnected = false
  const write = (n: number): Promise<void> =>
    client.set('/counter', String(n)).then(
      () => {
        acknowledged = n
      },
      (error) => {
        expect(error).toBeInstanceOf(Disconnected)
        isDisconnected = true
      },
    )

  const writes: Promise<void>[] = []
  let stopped: Promise<void> | null = null
  for (let n = 1; !isDisconnected && n <= writesMax; n += 1) {
    writes.push(write(n))
    if (n === WRITES_BEFORE_STOP) stopped = ensemble.down(leader)
    if (n % WRITES_IN_FLIGHT_MAX === 0) await writes.at(-1)
  }
  await stopped
  await Promise.all(writes)
  return acknowledged
}

test('when the leader stops, no acknowledged write is lost, and no write waits forever', async () => {
  await start()
  const leader = await ensemble.leader()
  const client = await ensemble.connect(nextMember(leader))
  await client.create('/counter')

  const acknowledged = await countWhileStopping(client, leader)

  // Only the writes that were in flight at the stop may lack an acknowledgement.
  expect(acknowledged).toBeGreaterThanOrEqual(WRITES_BEFORE_STOP - WRITES_IN_FLIGHT_MAX)
  const resumed = await ensemble.connect(await ensemble.leader(), {
    session: client.session,
    lastZxid: client.lastZxid,
  })
  await resumed.sync()
  expect(Number(await resumed.get('/counter'))).toBeGreaterThanOrEqual(acknowledged)
})

test('a client that connects just after the leader has stopped is not refused', async () => {
  // A follower lets a client wait for a leader for 40 ticks. Use long ticks, because the votes of the
  // election wait for the disk, which may be busy.
  await start({ tickMs: 100 })
  const leader = await ensemble.leader()
  const follower = nextMember(leader)
  await ensemble.down(leader)
  // `tryConnect` makes only one attempt.
  const client = await ensemble.tryConnect(follower)
  expect((await client?.create('/n'))?.err).toBe(ZK_ERRORS.Ok)
})

test('a connection without unanswered writes outlives a change of leader', async () => {
  await start()
  const leader = await ensemble.leader()
  const follower = await ensemble.follower()
  const client = await ensemble.connect(follower)
  await client.create('/before')
  await ensemble.at(leader).stop() // A graceful stop hands the leadership to another member.
  await eventually(
    'the follower no longer follows the stopped leader',
    () => ensemble.at(follower).status().leader !== `coordinator-${leader}`,
  )
  expect((await client.create('/after')).err).toBe(ZK_ERRORS.Ok)
})

test('a restart of all members keeps the tree, the sessions and their passwords', async () => {
  await start()
  const client = await ensemble.connect(1)
  await client.create('/kept', 'value')
  await client.create('/kept/ephemeral', '', CREATE_FLAGS.ephemeral)
  for (const number of ensemble.numbers) await ensemble.down(number)
  for (const number of ensemble.numbers) await ensemble.up(number)
  const resumed = await ensemble.connect(2, { session: client.session, lastZxid: client.lastZxid })
  expect(resumed.session.id).toBe(client.session.id)
  expect(await resumed.get('/kept')).toBe('value')
  expect(await resumed.children('/kept')).toEqual(['ephemeral'])
})

test('a member that was down for long gets a snapshot, and then the later entries', async () => {
  const raftLimits = { retainedEntriesMax: 10, snapshotChunkBytesMax: 16 * 1024 }
  const snapshotEntries = 200
  const writeCount = 1_000
  await start({ snapshotEntries, raftLimits })
  const absent = await ensemble.follower()
  await ensemble.down(absent)
  const client = await ensemble.connect(await ensemble.leader())
  await client.create('/data')
  const data = 'x'.repeat(100)
  await Promise.all(Array.from({ length: writeCount }, (_, n) => client.create(`/data/${n}`, data)))
  const leader = await ensemble.leader()
  // A snapshot is taken every 200 entries, so one of them covers all but the last 200 of these writes.
  const snapshotIndexMin = writeCount - snapshotEntries
  await eventually('a snapshot', () => ensemble.at(leader).status().snapshotIndex > snapshotIndexMin)

  await ensemble.up(absent)
  await eventually('it has caught up', () => {
    const { applied } = ensemble.at(absent).status()
    return applied >= ensemble.at(leader).status().commit
  })
  expect(ensemble.at(absent).status().snapshotIndex).toBeGreaterThan(snapshotIndexMin)
  const resumed = await ensemble.connect(absent, { session: client.session, lastZxid: client.lastZxid })
  expect((await resumed.children('/data'))?.length).toBe(writeCount)

  // The member has stored the snapshot that it received, and must be able to restart from it.
  await ensemble.down(absent)
  await ensemble.up(absent)
  await eventually('it has caught up again', () => ensemble.at(absent).status().znodes >= writeCount)
})

test('writes go on while snapshots are taken, and a restart begins at the newest snapshot', async () => {
  ensemble = await Ensemble.start(1, { snapshotEntries: 100 })
  const client = await ensemble.connect(1)
  // Write 1000 znodes, in ten batches.
  for (let n = 0; n < 10; n += 1)
    await Promise.all(Array.from({ length: 100 }, (_, i) => client.create(`/n-${n}-${i}`)))
  await eventually(
    'a snapshot covers all but the last 100 writes',
    () => ensemble.at(1).status().snapshotIndex >= 900,
  )
  const { znodes } = ensemble.at(1).status()
  expect(znodes).toBeGreaterThan(1_000)
  await ensemble.down(1)
  await ensemble.up(1)
  await ensemble.leader()
  expect(ensemble.at(1).status()).toMatchObject({ znodes, role: 'leader' })
  expect(ensemble.at(1).status().snapshotIndex).toBeGreaterThanOrEqual(900)
})

test('without a majority nothing is acknowledged, and clients are disconnected', async () => {
  await start()
  const leader = await ensemble.leader()
  const client = await ensemble.connect(leader)
  const others = ensemble.numbers.filter((number) => number !== leader)
  await Promise.all(others.map((number) => ensemble.down(number)))
  await expect(client.create('/never')).rejects.toThrow(Disconnected)
  expect(await ensemble.tryConnect(leader)).toBeNull()
})

test('a member with the data of another ensemble is ignored', async () => {
  await start()
  const stray = await ensemble.follower()
  const client = await ensemble.connect(await ensemble.leader())
  await client.create('/ours')

  // Replace the follower's data with that of another ensemble's member.
  const otherEnsemble = await Ensemble.start(3)
  const otherClient = await otherEnsemble.connect(1)
  await Promise.all(Array.from({ length: 50 }, (_, n) => otherClient.create(`/theirs-${n}`)))
  await otherEnsemble.down(stray)
  await ensemble.down(stray)
  fs.rmSync(ensemble.dataPath(stray), { recursive: true })
  fs.cpSync(otherEnsemble.dataPath(stray), ensemble.dataPath(stray), { recursive: true })
  await otherEnsemble.stop()

  await ensemble.up(stray)
  await eventually('the stray member is refused', () =>
    ensemble.log.some(({ reason }) => reason?.includes('it belongs to ensemble')),
  )
  expect((await client.set('/ours', 'still')).err).toBe(ZK_ERRORS.Ok)
  expect(await ensemble.tryConnect(stray)).toBeNull()
})

/** Appends an entry whose command is garbage to the log of member 1, which must be down. */
async function appendUnreadableEntry(index: number): Promise<void> {
  const data = openDataDirectory({ path: ensemble.dataPath(1), kind: 'coordinator', id: 'coordinator-1' })
  const { wal, replay } = openWal(data.wal)
  // The new entry gets the term of the last one.
  let term = 0
  for (const { type, payload } of replay()) {
    const record = decodeRaftRecord(type, payload)
    if (record?.type === 'entry') term = record.entry.term
  }
  const entry = { term: asTerm(term), index: asLogIndex(index), command: new Uint8Array(8).fill(9) }
  wal.append(RAFT_RECORD_TYPES.entry, encodeRaftRecordPayload({ type: 'entry', entry }))
  await wal.close()
  data.close()
}

test('a member that cannot read an entry of its log says which one, and accepts no client', async () => {
  ensemble = await Ensemble.start(1)
  const client = await ensemble.connect(1)
  await client.create('/before')
  const last = ensemble.at(1).status().commit
  await ensemble.down(1)
  await appendUnreadableEntry(last + 1)

  await ensemble.up(1)
  await eventually('the status names the entry', () =>
    ensemble
      .at(1)
      .status()
      .failure?.startsWith(`entry ${last + 1} of the log cannot be read`),
  )
  expect(await ensemble.tryConnect(1)).toBeNull()
})
